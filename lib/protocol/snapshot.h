/* Archive format for uploading a directory. A snapshot consists of parts, each of which is a file
 * that packs any number of entries. */
#ifndef DSTRAIN_LIB_PROTOCOL_SNAPSHOT_H
#define DSTRAIN_LIB_PROTOCOL_SNAPSHOT_H

#include <stdbool.h>
#include <stddef.h>

struct buf;
struct error;
struct wire;

enum snapshot_kind {
	SNAPSHOT_FILE,
	SNAPSHOT_PROGRAM, /* an executable file */
	SNAPSHOT_LINK,	  /* a symbolic link; the bytes are its target */
	SNAPSHOT_KINDS
};

struct snapshot_entry {
	char *name; /* relative to the directory */
	enum snapshot_kind kind;
	const void *bytes;
	size_t length;
};

/* Appends an entry to a part, which may be empty. */
void snapshot_put(struct buf *part, const struct snapshot_entry *entry);

/* Returns 1 with the next entry of a part, 0 at its end, or -1 if it is malformed. `part` must
 * cover the whole part. The entry's bytes point into the part; the caller frees its name. */
int snapshot_next(struct wire *part, struct snapshot_entry *entry, struct error *err);

/* Returns the suffix of `path` (absolute, or relative to `directory`) that names the file within
 * the directory, or NULL if the file is outside it. */
const char *snapshot_name(const char *directory, const char *path);
/* Classify a file as source code or configuration, by its relative name. */
bool snapshot_is_source(const char *name);
bool snapshot_is_config(const char *name);

#endif
