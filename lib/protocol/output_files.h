/* The files that the recipe key `outputs` selects in a directory. Nothing here follows a symbolic
 * link below that directory. An empty list of patterns selects all files but the caches of tools.
 */
#ifndef DSTRAIN_LIB_PROTOCOL_OUTPUT_FILES_H
#define DSTRAIN_LIB_PROTOCOL_OUTPUT_FILES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/system/digest.h"

struct buf;
struct error;
struct opt_texts;
struct stat;
struct wire;

enum output_flag {
	OUTPUT_GONE = 1,	   /* it has been removed, or is to be */
	OUTPUT_LINK = 2,	   /* a symbolic link that is not copied */
	OUTPUT_OPEN = 4,	   /* a process has it open for writing */
	OUTPUT_RECENT = 8,	   /* it was modified in the last few seconds */
	OUTPUT_COMPLETE = 16,	   /* its format shows that it is complete */
	OUTPUT_TRUNCATED = 32,	   /* its format shows that it is not */
	OUTPUT_INNER_LINK = 64,	   /* a symbolic link that is copied; its content is its target */
	OUTPUT_SHARES = 128,	   /* it may be a hard link to its frozen version */
	OUTPUT_LOOSE = 1 << 15,	   /* it changes independently of checkpoints, as a log does */
	OUTPUT_SHARED = 1 << 16,   /* some version of it came from another host */
	OUTPUT_RECEIVED = 1 << 17, /* this version did */
	OUTPUT_HOST_FLAGS = 127 | OUTPUT_SHARED | OUTPUT_RECEIVED
};

/* Has a line "MODIFIED_NS NAME" for each file that a rank has copied from another host. */
#define OUTPUT_RECEIVED_LIST ".dstrain-received"
/* Has the names of the files that this host alone was given at a restart, one per line. */
#define OUTPUT_OFFERED_LIST ".dstrain-offered"

/* Copies keep the modification time, so size and time identify a version on every machine. */
struct output_file {
	char *name; /* relative to the directory */
	uint64_t size, modified_ns;
	uint32_t flags, mode;
	char digest[DIGEST_HEX]; /* once it is frozen; otherwise "" */
};

/* Zeroed is valid and empty. */
struct output_files {
	struct output_file *entries;
	size_t count;
};

extern const char *const output_models[]; /* shell patterns of model files, and NULL */

/* Normalises a value of `outputs` in place. Fails unless it is a path inside the directory. */
int output_pattern_settle(char *pattern, struct error *err);
/* True if `name` is a relative path without "." or "..", and is or lies in a match of `pattern`. */
bool output_matches(const char *pattern, const char *name);
bool output_matches_any(const struct opt_texts *patterns, const char *name);
/* Classify a file by its name. Models include the other parts of checkpoints. */
bool output_is_model(const char *name);
bool output_is_log(const char *name);
/* True for a model or any tensors from torch.save, but not for the other parts of a checkpoint. */
bool output_has_weights(const char *root, const struct output_file *file);

/* Lists the matching files and links, sorted by name. A missing `root` has none. Skips run
 * directories and dstrain's own files. */
int output_files_list(struct output_files *out, const char *root, const struct opt_texts *patterns,
		      struct error *err);
void output_files_add(struct output_files *files, const struct output_file *file); /* copies it */
struct output_files output_files_copy(const struct output_files *files);
/* Applies sorted changes: new versions, and removals, which are flagged GONE. */
void output_files_update(struct output_files *sorted, const struct output_files *changes);
/* Removes the files that have any of these flags. */
void output_files_omit(struct output_files *files, uint32_t flags);
/* Returns the total size of the files that have none of these flags. */
uint64_t output_files_bytes(const struct output_files *files, uint32_t omitted);
void output_files_sort_newest(struct output_files *files); /* the newest comes first */
void output_files_sort(struct output_files *files);
struct output_file *output_files_find(const struct output_files *sorted, const char *name);
void output_files_release(struct output_files *files);

void output_file_describe(struct output_file *file, const struct stat *about);
/* True if both exist (either may be NULL) and are the same version. */
bool output_file_same(const struct output_file *one, const struct output_file *other);
/* Likewise, for a copy on a file system whose times may be coarser. */
bool output_file_is_copy(const struct output_file *copy, const struct output_file *original);
void output_file_put(struct buf *out, const struct output_file *file);
struct output_file output_file_get(struct wire *wire); /* the caller frees the name */
/* Like these, with the digest. output_files_get appends the file, unless the wire has failed. */
void output_file_put_frozen(struct buf *out, const struct output_file *file);
void output_files_get(struct output_files *files, struct wire *wire);

/* True if a link `name` to `target` stays in the directory, even through other such links. */
bool output_link_is_inner(const char *name, const char *target);
/* Returns the target of a link as a relative path, or NULL unless it is inner. Caller frees. */
char *output_link_target(const char *root, const char *name);
/* Returns a descriptor for reading, or -1 with errno set. */
int output_open(const char *root, const char *name);
/* Renames a file within `root`. Creates the new parents, and removes old ones that become empty. */
int output_move(const char *root, const char *from, const char *to, struct error *err);
void output_remove(const char *root, const char *name); /* and parents that become empty */
/* Describes errno, as an ERROR_WRITE if the disk is full. `path` may be NULL. Returns -1. */
int output_write_error(const char *path, struct error *err);

#endif
