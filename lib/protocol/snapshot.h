/* Files of a directory on their way to another host. A snapshot consists of parts: each is one file
 * that holds any number of others. */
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
	SNAPSHOT_LINK,	  /* symbolic; its target are the bytes */
	SNAPSHOT_KINDS
};

struct snapshot_entry {
	char *name; /* relative to the directory */
	enum snapshot_kind kind;
	const void *bytes;
	size_t length;
};

/* Begins an empty part, or adds to it. */
void snapshot_put(struct buf *part, const struct snapshot_entry *entry);

/* Returns 1 with the next entry of a part, 0 at its end, -1 if it is malformed. `part` reads the
 * whole part. The bytes point into it; the name is the caller's, to free. */
int snapshot_next(struct wire *part, struct snapshot_entry *entry, struct error *err);

/* Returns the end of `path`, which is absolute or relative to `directory`, that names the file
 * within the directory; NULL if the file lies elsewhere. */
const char *snapshot_name(const char *directory, const char *path);
/* Classify a file by its name within the directory: source code, or configuration. */
bool snapshot_is_source(const char *name);
bool snapshot_is_config(const char *name);

#endif
