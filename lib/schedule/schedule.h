/* Scheduler: decides how many slots each job gets. Pure: `dstrain queue` executes its decisions,
 * and `dstrain simulate` replays a trace with them. */
#ifndef DSTRAIN_LIB_SCHEDULE_SCHEDULE_H
#define DSTRAIN_LIB_SCHEDULE_SCHEDULE_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/schedule/policy.h"

/*
 * Writes to slots[job_count] the slots of each job: 0, or `least` to `most`, together at most
 * env->slots + env->lent. The same arguments give the same slots. Returns the number of jobs whose
 * slots change.
 */
size_t schedule(size_t *slots, const struct schedule_env *env);

/* Explains slots[job], as written by schedule(): "ends 41m sooner on 3 slots than on 1". Caller
 * frees. */
char *schedule_reason(const size_t *slots, const struct schedule_env *env, size_t job);

#endif
