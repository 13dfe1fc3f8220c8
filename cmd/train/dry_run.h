/* Prints the steps of a run without taking them. */
#ifndef DSTRAIN_CMD_TRAIN_DRY_RUN_H
#define DSTRAIN_CMD_TRAIN_DRY_RUN_H

struct train;

void train_dry_run(const struct train *train); /* prints what train_launch would do */

#endif
