/*
 * Assembles checkpoints from the files that ranks send. The directory has a temporary name until
 * every rank's part is complete, on disk, and listed in the manifest.
 */
#ifndef DSTRAIN_LIB_RUNDIR_COLLECT_H
#define DSTRAIN_LIB_RUNDIR_COLLECT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/checkpoint/manifest.h"

struct control_chunk;
struct error;

/* A file that is received whole from one rank, or in pieces from several ranks. */
struct collect_file {
	char *name;
	uint64_t written, size;
	uint64_t ends;		 /* checksum of the bounds of the pieces */
	char digest[DIGEST_HEX]; /* "" unless it is in the store of a host */
};

/* A checkpoint being collected. */
struct collect_pending {
	uint64_t step;
	uint32_t complete; /* ranks that have sent all files */
	char *dir;
	struct collect_file *files; /* sorted by name, so that manifests are deterministic */
	size_t file_count;
	bool lost; /* an fsync has failed */
};

struct collect {
	char *dir;		  /* "RUN/checkpoints"; owned */
	struct manifest likeness; /* template for this run's manifests, without files */
	uint32_t ranks;		  /* that send files; 0: likeness.world, the number of replicas */
	size_t keep;
	struct collect_pending *pending;
	size_t pending_count;
	uint64_t last_step;	/* step of the newest complete checkpoint; 0: none yet */
	uint64_t lost_step;	/* newest step that was discarded after a failed fsync */
	bool syncs_chunks;	/* slower, but a failed fsync can be retried */
	uint64_t last_bytes;	/* size of the last checkpoint collected here; 0: none yet */
	uint64_t reported_step; /* newest step that pruning has kept with a warning */
	/* Takes complete checkpoints if the ranks use their hosts' stores; otherwise NULL. */
	int (*store)(void *arg, struct manifest *manifest, const char *dir, struct error *err);
	void *store_arg;
};

/* Removes incomplete checkpoints of a killed dstrain; no other process may be collecting. */
void collect_remove_stale(struct collect *collect);

/* Fails unless the disk has space for a checkpoint of `bytes`. Warns if it cannot hold all that
 * are kept. */
int collect_check_space(const struct collect *collect, uint64_t bytes, struct error *err);

/* This and collect_end can be repeated after an ERROR_WRITE. */
int collect_chunk(struct collect *collect, const struct control_chunk *chunk, struct error *err);
/* Marks a rank's part of a step as complete. Returns 1 if this completes the checkpoint, which is
 * then on disk. */
int collect_end(struct collect *collect, uint64_t step, double elapsed_s, struct error *err);
/* Removes old checkpoints from a run directory whose checkpoints are collected elsewhere. */
void collect_prune(const char *run_dir, uint64_t newest_step, size_t keep);
void collect_abandon(struct collect *collect); /* removes incomplete checkpoints */
void collect_release(struct collect *collect); /* also calls collect_abandon */

/* A checkpoint directory found on disk. */
struct collect_found {
	uint64_t step;
	char *path;	 /* owned */
	bool unfinished; /* temporary name: being collected, or left by a killed dstrain */
};

/* Lists the checkpoints in `dir`, oldest first and unfinished last. Free with collect_found_free.
 */
struct collect_found *collect_list(const char *dir, size_t *count);
void collect_found_free(struct collect_found *found, size_t count);
uint64_t collect_last_step(const char *dir); /* 0: none; does not check it */
/* Reads the manifest in found->path, and checks that it is for found->step. */
int collect_parse(struct manifest *out, const struct collect_found *found, struct error *err);

/*
 * Returns the directory of the newest valid checkpoint in `dir` (caller frees), or NULL with an
 * error. Logs each newer checkpoint that is invalid.
 */
char *collect_newest(const char *dir, struct manifest *manifest, struct error *err);
/* Like collect_newest, but prefers the best checkpoint if the run selected one. */
char *collect_best(const char *dir, struct manifest *manifest, struct error *err);

#endif
