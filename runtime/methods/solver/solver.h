/*
 * A solver is a strategy whose step is one iteration over each rank's whole shard, in place of a
 * mini-batch and the optimizer. It has SOLVER_MEMBERS, and evaluates solver_objective.
 */
#ifndef DSTRAIN_RUNTIME_METHODS_SOLVER_SOLVER_H
#define DSTRAIN_RUNTIME_METHODS_SOLVER_SOLVER_H

#include "runtime/methods/solver/objective.h"
#include "runtime/sync/core/sync.h"

/* Rows of a solver's options. Its params must begin with a struct penalty. */
#define SOLVER_L1                                          \
	"l1", OPT_REAL, offsetof(struct penalty, l1), "0", \
		"coefficient of the L1 penalty on the weights", .min = 0, .max = 1e9
#define SOLVER_L2                                          \
	"l2", OPT_REAL, offsetof(struct penalty, l2), "0", \
		"coefficient of the L2 penalty on the weights", .min = 0, .max = 1e9

/* Members of the strategy of a struct solver. */
#define SOLVER_MEMBERS(solver)                                                      \
	.method = &solver_method, .method_data = (solver),                          \
	.excludes = FEATURE(AUGMENT) | FEATURE(GPU) | FEATURE(CLASS_WEIGHTS) |      \
		    FEATURE(MEASURED_SHARES) | FEATURES_LAYOUT | FEATURE(PRIVATE) | \
		    FEATURE(CORRUPTION),                                            \
	.alternative = "set sync.strategy=bsp"

struct solver {
	size_t iterations; /* default of train.epochs */
	bool needs_convex; /* refuses models that are not linear */
	bool needs_smooth; /* refuses the hinge loss */
	/*
	 * Runs one iteration on the training thread, and leaves this rank's model in `weight`. The
	 * checkpointed arrays are as init left them in a new run and after the number of ranks has
	 * changed; `weight` is then equal on all ranks, and `step` may be above 0.
	 */
	int (*iterate)(void *state, size_t step, float *weight, struct error *err);
};

extern const struct method solver_method;

static inline struct objective *solver_objective(const struct sync_env *env)
{
	return env->method_state;
}

/*
 * Collective. Sets *unit to sqrt(F(0) / mean |x|^2): about the shortest change of the weights that
 * can move an output by as much as the targets vary. It does not depend on the current weights.
 */
int solver_unit(const struct sync_env *env, double *unit, struct error *err);

#endif
