/* The shapes of a made-up model, for the search of --auto. */
#ifndef DSTRAIN_TESTS_SUPPORT_FACTORS_H
#define DSTRAIN_TESTS_SUPPORT_FACTORS_H

#include "lib/plan/choice_env.h"
#include "lib/plan/cost.h"

/* All its tensors are square matrices. */
static inline void set_factors(struct choice_env *env, size_t width)
{
	for (int i = 0; i < CHOICE_RANKS; i++) {
		env->factors[i] = (struct cost_factors){ .rank = (size_t)8 << i };
		cost_factors_add(&env->factors[i], env->factors[i].rank, width, width * width);
	}
}

#endif
