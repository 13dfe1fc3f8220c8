/* Counts the starts of a command (model.command), over the restarts and resumes of its run. */
#ifndef DSTRAIN_CMD_TRAIN_COMMAND_H
#define DSTRAIN_CMD_TRAIN_COMMAND_H

#include <stdint.h>

struct train;

/* Returns the number of earlier starts, for TORCHELASTIC_RESTART_COUNT; 0 for other jobs. */
uint32_t restart_count(const struct train *train);
void restart_record(const struct train *train); /* the command has started */
/* Sets train->totals to those of the starts before a resume. Call it before train_open. */
void restart_read_totals(struct train *train);
/* Returns `step` if an earlier start has saved the model of that step, otherwise 0. */
uint64_t restart_saved_step(const struct train *train, uint64_t step);
void restart_log(const struct train *train); /* logs that the command starts again */

#endif
