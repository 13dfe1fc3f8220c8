/*
 * Collects checkpoints from the ranks' files: into a directory with a temporary name, which is
 * renamed once every rank's part is complete, on disk, and listed in the manifest.
 */
#ifndef DSTRAIN_LIB_RUNDIR_COLLECT_H
#define DSTRAIN_LIB_RUNDIR_COLLECT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/checkpoint/manifest.h"

struct control_chunk;
struct error;

/* A file that arrives in pieces, each in order: from several ranks, or whole from one. */
struct collect_file {
	char *name;
	uint64_t written, size;
	struct collect_piece {
		uint64_t start, end;
	} * pieces; /* they do not overlap */
	size_t piece_count;
};

/* A checkpoint being collected. */
struct collect_pending {
	uint64_t step;
	uint32_t complete; /* ranks that have sent all files */
	char *dir;
	struct collect_file *files; /* by name, so that manifests do not depend on arrival */
	size_t file_count;
};

struct collect {
	char *dir;		  /* "RUN/checkpoints"; owned */
	struct manifest likeness; /* common fields of all manifests of this run; no files */
	size_t keep;
	struct collect_pending *pending;
	size_t pending_count;
	uint64_t last_step;	/* step of the newest complete checkpoint; 0: none yet */
	uint64_t last_bytes;	/* size of the newest one collected here; 0: none yet */
	uint64_t reported_step; /* newest step that pruning has kept with a warning */
};

/* Removes incomplete checkpoints of a killed dstrain; no other process may be collecting. */
void collect_remove_stale(struct collect *collect);

int collect_chunk(struct collect *collect, const struct control_chunk *chunk, struct error *err);
/* Marks a rank's part of a step as complete. Returns 1 if this completes the checkpoint, which is
 * then on disk. */
int collect_end(struct collect *collect, uint64_t step, double elapsed_s, struct error *err);
void collect_abandon(struct collect *collect); /* removes incomplete checkpoints */
void collect_release(struct collect *collect); /* the same */

/* A checkpoint's directory, as found. */
struct collect_found {
	uint64_t step;
	char *path;	 /* owned */
	bool unfinished; /* temporary name: being collected, or left by a killed dstrain */
};

/* All checkpoints below `dir`, oldest first, unfinished ones last; free with collect_found_free. */
struct collect_found *collect_list(const char *dir, size_t *count);
void collect_found_free(struct collect_found *found, size_t count);
/* Reads the manifest in `path`, which must be of that step. */
int collect_parse(struct manifest *out, const struct collect_found *found, struct error *err);

/*
 * The newest valid checkpoint below `dir`, as its directory (caller frees). Each newer one that is
 * not valid is logged with the reason. NULL and err if there is none.
 */
char *collect_newest(const char *dir, struct manifest *manifest, struct error *err);
/* The best checkpoint, where the run compared its evaluations; else the newest. */
char *collect_best(const char *dir, struct manifest *manifest, struct error *err);

#endif
