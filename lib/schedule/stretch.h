/* Distributes free slots among running elastic jobs. */
#ifndef DSTRAIN_LIB_SCHEDULE_STRETCH_H
#define DSTRAIN_LIB_SCHEDULE_STRETCH_H

#include "lib/schedule/schedule.h"

/* Returns the seconds that a job saves with `to` slots compared with `from`, or 0 if unknown. */
double stretch_saves(const struct schedule_job *job, size_t from, size_t to);

/* Repeatedly grows the job that saves the most time per slot, while the saving exceeds two pauses.
 * Optimal if additional slots have diminishing returns. */
void stretch_greedily(size_t *slots, const struct schedule_env *env, struct schedule_room room);

/* Maximises the total saving by solving a multiple-choice knapsack problem. Falls back to the
 * greedy method if there are too many jobs and slots. */
void stretch_exactly(size_t *slots, const struct schedule_env *env, struct schedule_room room);

#endif
