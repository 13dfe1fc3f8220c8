/* Archive format for uploading a directory. A snapshot consists of parts, each of which is a file
 * that packs any number of entries. */
#ifndef DSTRAIN_LIB_PROTOCOL_SNAPSHOT_H
#define DSTRAIN_LIB_PROTOCOL_SNAPSHOT_H

#include <stdbool.h>
#include <stddef.h>
#include <time.h>

struct buf;
struct error;
struct wire;

/* Among the files of a worker's plan, the path of an input is this prefix and the name in the
 * working directory. The prefix alone stands for a part with small inputs. */
#define SNAPSHOT_INPUT "input:"
/* The subdirectory that mirrors the root directory, for inputs outside the program's directory. */
#define SNAPSHOT_OUTSIDE "dstrain-inputs"
/* Likewise, for copies of the models that the program has saved outside its directory. */
#define SNAPSHOT_SAVED "dstrain-saved"
/* The file that maps the user's paths to names in the working directory; see snapshot_put_path. */
#define SNAPSHOT_PATHS ".dstrain-paths"

enum snapshot_kind {
	SNAPSHOT_FILE,
	SNAPSHOT_PROGRAM, /* an executable file */
	SNAPSHOT_LINK,	  /* a symbolic link; the bytes are its target */
	SNAPSHOT_FOLDER,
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
/* Like snapshot_put, without the entry's bytes, which must follow. */
void snapshot_put_head(struct buf *part, const struct snapshot_entry *entry);

/* Returns 1 with the next entry of a part, 0 at its end, or -1 if it is malformed. `part` must
 * cover the whole part. The entry's bytes, if any, point into it; the caller frees its name. */
int snapshot_next(struct wire *part, struct snapshot_entry *entry, bool has_bytes,
		  struct error *err);

/* Returns the suffix of `path` (absolute, or relative to `directory`) that names the file within
 * the directory, or NULL if the file is outside it. */
const char *snapshot_name(const char *directory, const char *path);
/* Returns the modification time of an uploaded file with this digest. It lies before 2018, so a
 * file that still has it has not been written since. */
time_t snapshot_time(const char *digest);

/* Appends a record to SNAPSHOT_PATHS: '=' or '?', the path, a NUL, the name and a NUL. A `fallback`
 * ('?') applies only on hosts that lack the path. */
void snapshot_put_path(struct buf *paths, const char *path, const char *name, bool fallback);
/* Maps the longest recorded path at the start of `text`. With `rest`, the path may be followed by
 * other text of a command line, and *rest is what follows the recorded path. Without it, returns
 * the name of the whole text, and ignores fallbacks. NULL if none applies. Caller frees. */
char *snapshot_map_path(const struct buf *paths, const char *text, const char **rest);

/* Classify a file as source code or configuration, by its relative name. */
bool snapshot_is_source(const char *name);
bool snapshot_is_config(const char *name);

#endif
