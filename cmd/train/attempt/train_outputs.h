/* Sets up the collection of the files that a run's program writes. */
#ifndef DSTRAIN_CMD_TRAIN_ATTEMPT_TRAIN_OUTPUTS_H
#define DSTRAIN_CMD_TRAIN_ATTEMPT_TRAIN_OUTPUTS_H

struct outputs;
struct error;
struct train;

/* NULL if the run collects nothing. Borrows `train` until outputs_free. */
struct outputs *train_outputs_new(struct train *train);
/* Keeps the outputs of a finished run in a new directory, and logs its path. */
int train_outputs_keep(const char *run_dir, struct error *err);

#endif
