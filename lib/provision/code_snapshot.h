/*
 * A copy of the source and configuration files in the directory of a script or launched command.
 * A run directory stores its snapshots, of which the newest applies, as:
 *   snapshots/N/         the files
 *   snapshots/N.sha256   their digests; written last
 *   snapshots/N.written  names of files that the program has overwritten; these are its outputs
 */
#ifndef DSTRAIN_LIB_PROVISION_CODE_SNAPSHOT_H
#define DSTRAIN_LIB_PROVISION_CODE_SNAPSHOT_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/base/buf.h"
#include "lib/system/digest.h"

struct error;

enum { CODE_SNAPSHOT_FILES = 2000, CODE_SNAPSHOT_MIB = 16 };

struct code_file {
	char *name; /* relative to the directory */
	struct buf content;
	char digest[DIGEST_HEX];
	bool executable;
	bool is_output; /* listed in N.written, so the live file is used instead */
};

/* Zeroed is valid and empty. */
struct code_snapshot {
	struct code_file *files; /* sorted by name */
	size_t count, bytes;
	char *omitted; /* the first file that exceeded the limits; NULL: none */
	char *path;    /* absolute path of snapshots/N; NULL until it is saved or loaded */
};

/* The files of a job. */
struct code_source {
	char *directory; /* NULL: the job has a built-in model */
	char *program;	 /* name of the script or command within it; may be NULL */
	bool is_script;	 /* include the program even if .gitignore matches it */
};

/* Reads the files that directory_list finds, those nearest to the root first, up to the limits.
 * Call it from the main thread. */
int code_snapshot_take(struct code_snapshot *out, const struct code_source *source,
		       struct error *err);
const struct code_file *code_snapshot_find(const struct code_snapshot *snapshot, const char *name);
/* Counts the files that were changed or removed in the source, and new source files. Lists the
 * first few in `names`. */
size_t code_snapshot_compare(const struct code_snapshot *snapshot, const struct code_source *source,
			     struct buf *names);

/* Stores the snapshot as the run's newest, and sets its path. */
int code_snapshot_save(struct code_snapshot *snapshot, const char *run_dir, struct error *err);
/* Loads and verifies the newest snapshot of a run. out->path is NULL if the run has none. */
int code_snapshot_load(struct code_snapshot *out, const char *run_dir, struct error *err);

/* Pack a snapshot into one file (lib/protocol/snapshot.h), for a run that starts later. */
void code_file_put(const struct code_file *file, struct buf *part);
void code_snapshot_pack(const struct code_snapshot *snapshot, struct buf *out);
int code_snapshot_unpack(struct code_snapshot *out, const char *path, struct error *err);

void code_snapshot_release(struct code_snapshot *snapshot);
void code_source_release(struct code_source *source);

#endif
