/* The state that the ADMM solvers share. */
#include "runtime/methods/solver/admm.h"

#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "runtime/data/core/data.h"

static size_t list_duals(void *state, struct state_array *arrays)
{
	struct admm *admm = state;

	arrays[0] = (struct state_array){ "duals", admm->duals, admm->dual_count };
	return admm->dual_count > 0;
}

const struct sync_array admm_arrays[] = {
	{ .list = list_duals },
	{ SYNC_VECTOR(struct admm, curvature) },
	{ SYNC_VECTOR(struct admm, stiffness) },
	{ SYNC_VECTOR(struct admm, centre) },
	{ 0 },
};

void admm_init(struct admm *admm, const struct admm_params *params, const struct sync_env *env,
	       size_t vectors)
{
	const struct objective *objective = solver_objective(env);
	size_t count = env->count;

	admm->env = *env;
	admm->params = *params;
	admm->scale = sync_own(env, xcalloc(count + 1, sizeof(float)));
	admm->work = sync_own(env, xcalloc(ADMM_WORK * count, sizeof(float)));
	admm->vector_count = vectors;
	if (!objective->traits.smooth)
		admm->dual_count = objective->samples * objective->traits.outputs;
	admm->duals = sync_own(env, xcalloc(admm->dual_count, sizeof(float)));
}

static void write_stamp(const struct admm *admm, size_t step, float *stamp)
{
	const struct group *world = admm->env.world;

	stamp[0] = (float)step;
	stamp[1] = (float)world->ranks[world->index];
	stamp[2] = (float)world->count;
}

/* The dual variables of the ranks belong together, so one rank's lost state invalidates all. */
static int agree_on_start(struct admm *admm, size_t step, struct error *err)
{
	const struct sync_env *env = &admm->env;
	const struct objective *objective = solver_objective(env);
	float bound = objective->data->classes ? 0.25f : 2; /* the loss's second derivative */
	float stamp[ARRAY_SIZE(admm->stamp)], *stale = &admm->scale[env->count];

	objective_squares(objective, admm->curvature);
	for (size_t k = 0; k < env->count; k++)
		admm->scale[k] = admm->curvature[k] *= bound;
	write_stamp(admm, step, stamp);
	for (size_t i = 0; i < ARRAY_SIZE(stamp); i++)
		*stale += stamp[i] != admm->stamp[i];
	if (coll_allreduce(env->net, env->world, COLL_AUTO, admm->scale, env->count + 1, err) < 0)
		return -1;
	for (size_t k = 0; k < env->count; k++) {
		admm->scale[k] += (float)objective->penalty.l2 * objective->penalised[k];
		if (admm->scale[k] == 0)
			admm->scale[k] = bound;
	}
	if (*stale == 0)
		return 0;
	memset(admm->vectors, 0, admm->vector_count * env->count * sizeof(float));
	memset(admm->duals, 0, admm->dual_count * sizeof(float));
	return 1;
}

int admm_begin(struct admm *admm, size_t step, struct error *err)
{
	int status = admm->begun ? 0 : agree_on_start(admm, step, err);

	admm->begun = true;
	memset(admm->stamp, 0, sizeof(admm->stamp));
	return status;
}

void admm_solve(struct admm *admm, size_t step, float *x)
{
	if (solver_objective(&admm->env)->traits.smooth)
		admm_solve_smooth(admm, x);
	else
		admm_solve_hinge(admm, step, x);
}

void admm_end(struct admm *admm, size_t step)
{
	write_stamp(admm, step + 1, admm->stamp);
}

/* Counts `scale` and `work`. Every pass but the first can add a pair to the history. */
struct sync_memory admm_memory(const void *params, const struct sync_sizes *sizes)
{
	size_t pairs = numbers_min(((const struct admm_params *)params)->passes - 1, ADMM_PAIRS);

	(void)sizes;
	return (struct sync_memory){ .arrays = OBJECTIVE_COPIES + 1 + ADMM_WORK - 2 * ADMM_PAIRS,
				     .messages = 2 * (double)pairs };
}
