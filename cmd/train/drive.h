/* Trains a run to its end, in as many attempts as it takes. */
#ifndef DSTRAIN_CMD_TRAIN_DRIVE_H
#define DSTRAIN_CMD_TRAIN_DRIVE_H

struct train;

/* Opens the run, plans, trains to the end and prints the summary. Returns the exit status, with any
 * failure logged. */
int train_launch(struct train *train);

#endif
