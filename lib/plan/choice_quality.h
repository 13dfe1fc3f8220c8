/* The cost in quality of quantisation and of relaxed synchronisation. Pure. */
#ifndef DSTRAIN_LIB_PLAN_CHOICE_QUALITY_H
#define DSTRAIN_LIB_PLAN_CHOICE_QUALITY_H

#include "lib/plan/choice_env.h"

/* A way to synchronise. */
struct choice_method {
	enum choice_level level;
	int bits;			    /* per element; 0: not quantised */
	const struct cost_factors *factors; /* NULL: whole tensors are sent */
	size_t period, delay;		    /* steps between averages, and until one takes effect */
	int replicas; /* models that drift apart between averages: ranks, or islands */
};

/* Returns the steps that a method needs for a given loss, relative to bsp. */
double choice_factor(const struct choice_method *method, const struct choice_env *env);

/* Likewise for a plan, without the cost of its compression. Needs plan->distance. */
double choice_plan_factor(const struct plan *plan, const struct plan_env *env);

#endif
