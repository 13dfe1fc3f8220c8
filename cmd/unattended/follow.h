/* Follows an unattended run from the starting machine: copies its results, shows its progress,
 * passes on requests to stop, and cleans up after it. */
#ifndef DSTRAIN_CMD_UNATTENDED_FOLLOW_H
#define DSTRAIN_CMD_UNATTENDED_FOLLOW_H

#include "cmd/unattended/ending.h"

struct train;
struct train_flags;

/* Follows the run until it ends. `train` is NULL unless it has prepared the attempt. Returns the
 * exit status. */
int follow_run(struct follow *follow, const struct train_flags *flags, const struct train *train);
/* Takes the run directory from `train`, and follows the run if it was handed over. Otherwise
 * returns `status`. */
int follow_train(struct follow *follow, struct train *train, int status);
void follow_release(struct follow *follow);

#endif
