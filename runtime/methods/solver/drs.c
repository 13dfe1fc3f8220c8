/*
 * Distributed randomised smoothing: accelerated dual averaging on a non-smooth convex objective
 * that is smoothed with Gaussian noise. Scaman et al., "Optimal algorithms for non-smooth
 * distributed optimization in networks", NeurIPS 2018. For d parameters, a distance R to the
 * optimum and a Lipschitz constant L, iteration t computes
 *
 *	y = (1 - a) x + a z
 *	g = mean of K subgradients at y + smoothing R a d^(-1/4) N(0, I), with the same noise on
 *	    all ranks, and one allreduce
 *	G += g / a;  a' = 2 / (1 + sqrt(1 + 4 / a^2))
 *	z = x_0 - G R a' / (2 L (d^(1/4) + sqrt((t + 2) / K)))
 *	x = (1 - a) x + a z;  a = a'
 *
 * The paper has smoothing = 1, and restricts z to a ball of radius R. By default, R is a generous
 * guess and L is the root mean square of the recent |g|, so that steps grow as gradients shrink.
 */
#include "runtime/methods/solver/solver.h"

#include <math.h>
#include <string.h>

#include "runtime/device/cpu.h"
#include "runtime/device/rng.h"

enum { RADIUS_UNITS = 100 }; /* the default R, in multiples of solver_unit */

struct params {
	struct penalty penalty;
	size_t draws;
	double radius, lipschitz, smoothing;
};

static const struct opt options[] = {
	{ SOLVER_L1 },
	{ SOLVER_L2 },
	{ "draws", OPT_COUNT, offsetof(struct params, draws), "1",
	  "perturbed subgradients per iteration", .min = 1, .max = 1e6 },
	{ "radius", OPT_REAL, offsetof(struct params, radius), "0",
	  "bound on the distance to the optimum; 0: estimate it from the data", .min = 0,
	  .max = 1e12 },
	{ "lipschitz", OPT_REAL, offsetof(struct params, lipschitz), "0",
	  "bound on the norm of subgradients; 0: measure it during training", .min = 0,
	  .max = 1e12 },
	{ "smoothing", OPT_REAL, offsetof(struct params, smoothing), "0.03",
	  "size of the perturbations, relative to the radius", .min = 0, .max = 1 },
	{ 0 }
};

struct state {
	struct sync_env env;
	struct params params;
	float *origin, *z, *sum;    /* x_0, z and G: [count] each, in one checkpointed block */
	float *point, *grad, *mean; /* [count] each, in one block */
	struct {
		float radius, alpha; /* 0 before the first iteration */
		float square;	     /* mean of |g|^2, weighted by a^-4 */
		float mass;	     /* sum of those weights, divided by the next one */
	} sizes;
};

static const struct sync_array arrays[] = {
	{ "drs.iterates", SYNC_VECTORS(struct state, origin, 3), .shared = true },
	{ "drs.sizes", SYNC_FLOATS(struct state, sizes), .shared = true },
	{ SYNC_VECTORS(struct state, point, 3) },
	{ 0 },
};

static int drs_init(void *memory, const void *params, const struct sync_env *env, struct error *err)
{
	struct state *state = memory;

	(void)err;
	state->env = *env;
	state->params = *(const struct params *)params;
	state->z = state->origin + env->count;
	state->sum = state->z + env->count;
	state->grad = state->point + env->count;
	state->mean = state->grad + env->count;
	return 0;
}

static float next_alpha(double alpha)
{
	return (float)(2 / (1 + sqrt(1 + 4 / (alpha * alpha))));
}

/* After a change of solver, `a` continues from `step`, so that the model keeps its progress. */
static int drs_begin(struct state *state, size_t step, const float *weight, struct error *err)
{
	size_t count = state->env.count;
	double unit;

	state->sizes.radius = (float)state->params.radius;
	if (state->sizes.radius == 0) {
		if (solver_unit(&state->env, &unit, err) < 0)
			return -1;
		state->sizes.radius =
			(float)(RADIUS_UNITS * unit + sqrt(cpu_sum_squares(weight, count)));
	}
	state->sizes.alpha = 1;
	for (size_t t = 0; t < step; t++)
		state->sizes.alpha = next_alpha(state->sizes.alpha);
	memcpy(state->origin, weight, count * sizeof(*weight));
	memcpy(state->z, weight, count * sizeof(*weight));
	return 0;
}

/* Leaves g in state->mean. */
static int smoothed_gradient(struct state *state, size_t step, const float *x, struct error *err)
{
	const struct sync_env *env = &state->env;
	size_t count = env->count, draws = state->params.draws;
	float alpha = state->sizes.alpha;
	double noise =
		state->params.smoothing * state->sizes.radius * alpha / pow((double)count, 0.25);

	memset(state->mean, 0, count * sizeof(float));
	for (size_t k = 0; k < draws; k++) {
		struct rng rng = rng_make(env->seed, RNG_FACTORS, k, step);

		for (size_t i = 0; i < count; i++)
			state->point[i] = x[i] + alpha * (state->z[i] - x[i]);
		rng_add_normals(&rng, 0, noise, state->point, count);
		objective_value(solver_objective(env), state->point, state->grad);
		objective_l1(solver_objective(env), state->point, state->grad);
		cpu_axpy(state->mean, 1 / (float)draws, state->grad, count);
	}
	return coll_allreduce(env->net, env->world, COLL_AUTO, state->mean, count, err);
}

/* Returns L, after adding the latest g to its estimate. `ratio` is a' / a. */
static double update_lipschitz(struct state *state, double ratio)
{
	double square = cpu_sum_squares(state->mean, state->env.count);
	double mass = state->sizes.mass + 1.0;

	state->sizes.square += (float)((square - state->sizes.square) / mass);
	state->sizes.mass = (float)(mass * ratio * ratio * ratio * ratio);
	return state->params.lipschitz > 0 ? state->params.lipschitz : sqrt(state->sizes.square);
}

static int drs_iterate(void *memory, size_t step, float *weight, struct error *err)
{
	struct state *state = memory;
	size_t count = state->env.count;
	double bound;
	float alpha, rate;

	if (state->sizes.alpha == 0 && drs_begin(state, step, weight, err) < 0)
		return -1;
	if (smoothed_gradient(state, step, weight, err) < 0)
		return -1;
	alpha = state->sizes.alpha;
	state->sizes.alpha = next_alpha(alpha);
	bound = 2 * update_lipschitz(state, (double)state->sizes.alpha / alpha) *
		(sqrt(sqrt((double)count)) +
		 sqrt((double)(step + 2) / (double)state->params.draws));
	rate = bound > 0 ? (float)(state->sizes.radius * state->sizes.alpha / bound) : 0;
	for (size_t i = 0; i < count; i++) {
		state->sum[i] += state->mean[i] / alpha;
		state->z[i] = state->origin[i] - rate * state->sum[i];
		weight[i] += alpha * (state->z[i] - weight[i]);
	}
	return 0;
}

static struct sync_memory drs_memory(const void *params, const struct sync_sizes *sizes)
{
	(void)params;
	(void)sizes;
	return (struct sync_memory){ .arrays = OBJECTIVE_COPIES };
}

static const struct solver solver = { .iterations = 400,
				      .needs_convex = true,
				      .iterate = drs_iterate };

const struct sync_strategy sync_drs = {
	.entry = { .name = "drs",
		   .summary = "solver: accelerated randomised smoothing, for non-smooth losses",
		   .options = options,
		   .params_size = sizeof(struct params) },
	.state_size = sizeof(struct state),
	.arrays = arrays,
	.payload = SYNC_PAYLOAD_RAW_GRADIENTS,
	.own_samples = true,
	.replicated = true,
	.memory = drs_memory,
	SOLVER_MEMBERS(&solver),
	.init = drs_init,
};
