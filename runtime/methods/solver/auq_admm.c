/*
 * Consensus ADMM in which each rank weighs each parameter by its certainty about it: Ye, Wan and
 * Fung, "Adaptive uncertainty-weighted ADMM for distributed optimization", 2022.
 *
 *	u_r = argmin f_r(u) + 1/2 |v - u + y_r / W_r|^2, in the norm of the diagonal W_r
 *	v = shrink(sum_r (W_r u_r - y_r), l1) / sum_r W_r
 *	y_r += W_r (v - u_r)
 *
 * W_r is the diagonal of a low-rank Hessian, mapped to an interval that narrows to rho. Both are
 * measured in units of admm.scale, so that the scale of a feature does not matter.
 */
#include <math.h>
#include <string.h>

#include "runtime/methods/solver/admm.h"
#include "runtime/sync/core/norms.h"

struct params {
	struct admm_params admm;
	double spread;
	size_t rank, period;
};

static const struct opt options[] = {
	{ SOLVER_L1 },
	{ SOLVER_L2 },
	{ ADMM_RHO("0.3") },
	{ "spread", OPT_REAL, offsetof(struct params, spread), "10",
	  "initial ratio of the largest penalty to rho; 1: plain consensus ADMM", .min = 1,
	  .max = 1e6 },
	{ "hessian_rank", OPT_COUNT, offsetof(struct params, rank), "5",
	  "rank of the Hessian approximation that sets the penalties", .min = 1, .max = 1000 },
	{ "refresh", OPT_COUNT, offsetof(struct params, period), "10",
	  "iterations between updates of the penalties", .min = 1, .max = 1e9 },
	{ ADMM_TOLERANCE },
	{ ADMM_PASSES },
	{ 0 }
};

enum { LOCAL, DUAL, STIFFNESS, TOTAL, VECTORS };

struct state {
	struct admm admm;
	struct params params;
};

static const struct sync_array arrays[] = {
	ADMM_ARRAYS(VECTORS),
	{ 0 },
};

static float *vector(const struct state *state, size_t which)
{
	return state->admm.vectors + which * state->admm.env.count;
}

static int auq_init(void *memory, const void *params, const struct sync_env *env, struct error *err)
{
	struct state *state = memory;

	(void)err;
	state->params = *(const struct params *)params;
	admm_init(&state->admm, params, env, VECTORS);
	return 0;
}

/* Writes the diagonal of Q T Q^T, the Lanczos approximation of the scaled Hessian. */
static void estimate_certainty(const struct state *state, float *certainty)
{
	const struct admm *admm = &state->admm;
	size_t count = admm->env.count;
	float *q = admm->work, *before = q + count, *rest = before + count, *scaled = rest + count;
	double least = 0;

	for (size_t k = 0; k < count; k++) {
		rest[k] = (float)sin((double)k + 1); /* any vector without structure */
		q[k] = certainty[k] = 0;
	}
	for (size_t i = 0; i < state->params.rank; i++) {
		double alpha, beta = sqrt(norms_dot(rest, rest, count));

		if (!(beta > least))
			break;
		for (size_t k = 0; k < count; k++) {
			before[k] = q[k];
			q[k] = (float)(rest[k] / beta);
			scaled[k] = q[k] / sqrtf(admm->scale[k]);
		}
		objective_hessian(solver_objective(&admm->env), vector(state, LOCAL), scaled, rest);
		for (size_t k = 0; k < count; k++)
			rest[k] /= sqrtf(admm->scale[k]);
		alpha = norms_dot(q, rest, count);
		least = fmax(least, 1e-3 * alpha); /* a smaller remainder is rounding error */
		for (size_t k = 0; k < count; k++) {
			rest[k] = (float)(rest[k] - alpha * q[k] - beta * before[k]);
			certainty[k] += (float)((alpha * q[k] + 2 * beta * before[k]) * q[k]);
		}
	}
}

static int update_stiffness(struct state *state, size_t step, struct error *err)
{
	const struct admm *admm = &state->admm;
	const struct sync_env *env = &admm->env;
	size_t updates = step / state->params.period + 1;
	double width = (state->params.spread - 1) / pow((double)updates, 2);
	double share = fmax(solver_objective(env)->share, 1 / (double)solver_objective(env)->total);
	float *own = vector(state, STIFFNESS), *total = vector(state, TOTAL);
	float low = INFINITY, high = -INFINITY;

	if (width > 0)
		estimate_certainty(state, own);
	for (size_t k = 0; k < env->count; k++) {
		low = fminf(low, own[k]);
		high = fmaxf(high, own[k]);
	}
	for (size_t k = 0; k < env->count; k++) {
		double position = high > low ? (own[k] - low) / (high - low) : 0.5;

		total[k] = own[k] =
			(float)(admm->params.rho * (1 + width * position) * share * admm->scale[k]);
	}
	return coll_allreduce(env->net, env->world, COLL_AUTO, total, env->count, err);
}

static int auq_iterate(void *memory, size_t step, float *weight, struct error *err)
{
	struct state *state = memory;
	struct admm *admm = &state->admm;
	const struct sync_env *env = &admm->env;
	float *local = vector(state, LOCAL), *dual = vector(state, DUAL);
	const float *stiffness = vector(state, STIFFNESS), *total = vector(state, TOTAL);
	int starts = admm_begin(admm, step, err);

	if (starts < 0)
		return -1;
	if (starts)
		memcpy(local, weight, env->count * sizeof(*weight));
	if ((starts || step % state->params.period == 0) && update_stiffness(state, step, err) < 0)
		return -1;
	for (size_t k = 0; k < env->count; k++) {
		admm->stiffness[k] = stiffness[k];
		admm->centre[k] = weight[k] + dual[k] / stiffness[k];
	}
	admm_solve(admm, step, local);
	for (size_t k = 0; k < env->count; k++)
		weight[k] = stiffness[k] * local[k] - dual[k];
	if (coll_allreduce(env->net, env->world, COLL_AUTO, weight, env->count, err) < 0)
		return -1;
	for (size_t k = 0; k < env->count; k++) {
		float l1 = (float)admm->params.penalty.l1 * solver_objective(env)->penalised[k];

		weight[k] = fabsf(weight[k]) <= l1
				    ? 0
				    : (weight[k] - copysignf(l1, weight[k])) / total[k];
		dual[k] += stiffness[k] * (weight[k] - local[k]);
	}
	admm_end(admm, step);
	return 0;
}

static const struct solver solver = { .iterations = 300,
				      .needs_convex = true,
				      .iterate = auq_iterate };

const struct sync_strategy sync_auq_admm = {
	.entry = { .name = "auq_admm",
		   .summary = "solver: consensus ADMM for linear models, with L1 and L2 penalties",
		   .options = options,
		   .params_size = sizeof(struct params) },
	.state_size = sizeof(struct state),
	.arrays = arrays,
	.payload = SYNC_PAYLOAD_RAW_GRADIENTS,
	.replicated = true,
	.own_samples = true,
	.memory = admm_memory,
	SOLVER_MEMBERS(&solver),
	.init = auq_init,
};
