/* The files that the workers of a run need, and their record in the run directory. */
#ifndef DSTRAIN_CMD_TRAIN_INPUTS_TRAIN_FILES_H
#define DSTRAIN_CMD_TRAIN_INPUTS_TRAIN_FILES_H

struct error;
struct train;

/* Collects the files that workers need. */
int train_files(struct train *train, struct error *err);
/* Writes the recipe, hosts and inputs to the existing run directory. */
int train_record(struct train *train, struct error *err);

#endif
