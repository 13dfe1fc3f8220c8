/* Internal to choice_search.c: the best choice of each level for a fixed set of ranks. Pure. */
#ifndef DSTRAIN_LIB_PLAN_CHOICE_METHODS_H
#define DSTRAIN_LIB_PLAN_CHOICE_METHODS_H

#include "lib/plan/choice_env.h"

/* Appends at most one choice per level for steps that compute for `compute_s`, which is NAN if it
 * is unknown. Leaves `shares`, `keeps` and `single_s` to the caller. */
void choice_methods(struct choices *out, const struct choice_env *env, double compute_s);
bool choice_is_allowed(const struct choice *choice, const struct choice_env *env);
/* True if `safer` has a lower level, and `choice` is no faster. */
bool choice_is_needless(const struct choice *choice, const struct choice *safer);
/* Returns choice_seconds, weighted against large step factors, above all at the end of a run, and
 * against weights that differ and futile settings. */
double choice_weighed(const struct choice *choice, const struct choice_env *env);
/* Returns the time that the search minimises. It favours the choice that is in force. */
double choice_time(const struct choice *choice, const struct choice_env *env);

#endif
