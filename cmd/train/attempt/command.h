/*
 * Joins the starts of a command (model.command) into one run. A command has its own checkpoints, so
 * every restart and resume starts it again, and it counts its steps and traffic from 0. For other
 * jobs, these functions do nothing and return 0.
 */
#ifndef DSTRAIN_CMD_TRAIN_ATTEMPT_COMMAND_H
#define DSTRAIN_CMD_TRAIN_ATTEMPT_COMMAND_H

#include <stdbool.h>
#include <stdint.h>

struct launch;
struct programs;
struct progress;
struct progress_env;
struct supervise;
struct train;

/* Returns the number of earlier starts, for TORCHELASTIC_RESTART_COUNT. */
uint32_t command_restarts(const struct train *train);
/* Returns the steps of the earlier starts, which precede the command's step 0 in the run. */
uint64_t command_steps_before(const struct train *train);
/* Sets train->totals to the totals of the starts before a resume. Call it before train_open. */
void command_read_totals(struct train *train);

/* Make the next attempt continue from the earlier starts. */
void command_adjust_launch(const struct train *train, struct launch *launch);
void command_adjust_progress(const struct train *train, struct progress_env *env);
/* Makes `programs` show the command's output with `progress`, which it borrows. */
void command_watch(const struct train *train, struct programs *programs, struct progress *progress);
/* Takes what an attempt has skipped and saved. `stopped`: it ended in an orderly way. */
void command_conclude(struct train *train, const struct supervise *supervise, bool stopped);

void command_log_restart(const struct train *train);
void command_record_start(const struct train *train);
/* Returns `step` if an earlier start has saved the model of that step, otherwise 0. */
uint64_t command_saved_step(const struct train *train, uint64_t step);

#endif
