/* Runs the iterations of a solver, and measures the scale of its weights. */
#include "runtime/methods/solver/solver.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/system/clock.h"
#include "runtime/sync/core/sync_internal.h"

int sync_iterate(struct sync *sync, size_t step, float *weight, struct error *err)
{
	const struct objective *objective = sync->env.objective;
	double begin = clock_now() - objective->busy_s, comm_s;
	int status = sync->strategy->solver->iterate(sync->state, step, weight, err);

	comm_s = clock_now() - objective->busy_s - begin;
	sync->times =
		(struct sync_times){ .comm_s = comm_s, .exposed_s = comm_s, .sums_s = comm_s };
	return status;
}

int solver_unit(const struct sync_env *env, double *unit, struct error *err)
{
	float *x = xcalloc(env->count, sizeof(*x));
	float sums[2] = { (float)objective_value(env->objective, x, NULL) };
	double squares = 0;

	objective_squares(env->objective, x);
	for (size_t i = 0; i < env->count; i++)
		squares += x[i];
	sums[1] = (float)(squares / (double)env->objective->traits.outputs);
	free(x);
	if (coll_allreduce(env->net, env->world, COLL_AUTO, sums, 2, err) < 0)
		return -1;
	*unit = sums[0] > 0 && sums[1] > 0 ? sqrt((double)sums[0] / sums[1]) : 1;
	return 0;
}
