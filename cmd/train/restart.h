/* Counts the starts of a command (model.command), over the restarts and resumes of its run. */
#ifndef DSTRAIN_CMD_TRAIN_RESTART_H
#define DSTRAIN_CMD_TRAIN_RESTART_H

#include <stdint.h>

struct train;

/* Returns the number of earlier starts, for TORCHELASTIC_RESTART_COUNT; 0 for other jobs. */
uint32_t restart_count(const struct train *train);
void restart_record(const struct train *train); /* the command has started */
/* Tells the user that the command starts again, and with which files. */
/* Returns the steps of all earlier starts, from which this one continues to count. */
uint64_t restart_steps(const struct train *train);
void restart_log(const struct train *train);

#endif
