/* Selects and records the snapshot of the script or launched program that a run uses. */
#ifndef DSTRAIN_CMD_TRAIN_INPUTS_TRAIN_SNAPSHOT_H
#define DSTRAIN_CMD_TRAIN_INPUTS_TRAIN_SNAPSHOT_H

#include "lib/provision/code_snapshot.h"

struct error;
struct inputs;
struct job;
struct inputs_env;

/* Zeroed is valid and empty. */
struct train_snapshot {
	struct code_source source;
	struct code_snapshot code;
	char *warning;	  /* lists changed files that a resumed run ignores; NULL: none */
	struct buf order; /* see listing_order.h */
};

struct code_source train_snapshot_source(const struct job *job); /* caller releases */
/* Packs a snapshot for a run that starts later, from RUNDIR_SNAPSHOT or from the current files.
 * Adds nothing for a built-in model, or for a script that does not exist yet. */
int train_snapshot_pack(const struct code_source *source, struct buf *out, struct error *err);

/* Takes a snapshot, or loads that of a resumed run, and warns about files that differ from it. */
int train_snapshot_select(struct train_snapshot *snapshot, const struct inputs_env *env,
			  struct error *err);
/* Saves a new snapshot in the run directory, and opens the working directory. Idempotent. */
int train_snapshot_record(struct train_snapshot *snapshot, const struct inputs_env *env,
			  struct error *err);
/* Appends the snapshot's files under the key INPUTS_SNAPSHOT. */
void train_snapshot_inputs(const struct train_snapshot *snapshot, struct inputs *inputs);
/* Repeats the warning if the run has failed. */
void train_snapshot_release(struct train_snapshot *snapshot, bool failed);

#endif
