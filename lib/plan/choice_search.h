/*
 * The search of `--auto`. Minimises the time to a given loss, which is the predicted step time
 * multiplied by the extra steps that a relaxed strategy needs. Pure.
 */
#ifndef DSTRAIN_LIB_PLAN_CHOICE_SEARCH_H
#define DSTRAIN_LIB_PLAN_CHOICE_SEARCH_H

#include "lib/plan/choice_env.h"

/* Returns the largest share of a batch that a choice gives to one rank. */
size_t choice_most_share(size_t batch, size_t world);
/* Lists the best decision of each level on all hosts, and on fewer hosts if that may be faster.
 * The first is the choice, and the others follow by their time to a given loss. Never empty. */
void choice_search(struct choices *out, const struct choice_env *env);

#endif
