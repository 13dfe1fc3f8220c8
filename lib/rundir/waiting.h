/* Measures how long the ranks wait for the network and for each other, over intervals of doubling
 * length, and advises on it. Uses only the ranks' reports, and reads no clock. */
#ifndef DSTRAIN_LIB_RUNDIR_WAITING_H
#define DSTRAIN_LIB_RUNDIR_WAITING_H

#include <stdbool.h>
#include <stdint.h>

struct choice_env;
struct control_step;
struct waiting;

struct waiting *waiting_new(uint32_t world);
void waiting_free(struct waiting *waiting); /* may be NULL */

/* Adds the reports of a step, `parts` [world]. Returns true if it completes an interval, which the
 * next call discards. */
bool waiting_add(struct waiting *waiting, const struct control_step *parts);
/*
 * Returns a line of advice if the ranks waited for more than half of the completed interval, and
 * `--auto` or a single host would be clearly faster; otherwise NULL. Caller frees. The compute
 * times of `env` are ignored. If env->links is NULL, equal links are inferred from the interval.
 */
char *waiting_advice(const struct waiting *waiting, const struct choice_env *env);

#endif
