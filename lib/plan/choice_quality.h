/* The cost in quality of relaxed synchronisation. Pure. */
#ifndef DSTRAIN_LIB_PLAN_CHOICE_QUALITY_H
#define DSTRAIN_LIB_PLAN_CHOICE_QUALITY_H

#include "lib/plan/choice_search.h"

/* A way to synchronise. */
struct choice_method {
	enum choice_level level;
	int bits;      /* per element, of the slowest sender; 0: float32 */
	size_t period; /* steps between exchanges */
	int replicas;  /* models that drift apart between exchanges: ranks, or islands */
};

/* Returns the steps that a method needs for a given loss, relative to bsp. */
double choice_factor(const struct choice_method *method, const struct choice_env *env);

#endif
