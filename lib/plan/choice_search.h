/*
 * The search of `--auto`. Minimises the time to a given loss, which is the predicted step time
 * multiplied by the extra steps that a relaxed strategy needs. Pure.
 */
#ifndef DSTRAIN_LIB_PLAN_CHOICE_SEARCH_H
#define DSTRAIN_LIB_PLAN_CHOICE_SEARCH_H

#include "lib/plan/choice_env.h"

/* Returns the largest share of a batch that a choice gives to one rank. */
size_t choice_most_share(size_t batch, size_t world);
/* Returns the compute time of the slowest rank with `shares` of the batch (NULL: equal), given
 * the times with equal shares. */
double choice_slowest(const struct choice_env *env, const size_t *shares, const double *equal_s);
/* Lists the best decision of each level on all hosts, and on fewer hosts if that may be faster.
 * The first is the choice, and the others follow by their time to a given loss. Never empty. */
void choice_search(struct choices *out, const struct choice_env *env);

#endif
