/*
 * Distributed sampled limited-memory SR1: a trust-region method that samples new curvature pairs in
 * every iteration. Jahani et al., "Scaling up quasi-Newton algorithms: communication efficient
 * distributed SR1", LOD 2020. All ranks draw the same m directions S, and rank r keeps its own
 * Y_r = H_r S. With Y = sum_r Y_r, the approximate Hessian is
 *
 *	B = Y (S'Y)^-1 Y'
 *
 * Neither S nor Y is sent. An iteration sums the gradient with S'Y, then m and d numbers for each
 * product with B in Steihaug's conjugate gradient method, then the decrease of the objective.
 * Every decision depends only on those sums, so all ranks take the same branches.
 */
#include "runtime/methods/solver/solver.h"

#include <math.h>
#include <string.h>

#include "lib/base/memory.h"
#include "runtime/device/cpu.h"
#include "runtime/device/rng.h"
#include "runtime/sync/core/norms.h"

#define PIVOT_MIN    1e-3 /* relative to the largest s'y; smaller pivots are mostly rounding */
#define RESIDUAL_MAX 1e-3 /* of conjugate gradients, relative to the gradient */
#define RADIUS_MIN   1e-12
#define RADIUS_MAX   1e12

struct params {
	struct penalty penalty;
	size_t pairs;
	double radius;
};

static const struct opt options[] = {
	{ SOLVER_L2 },
	{ "pairs", OPT_COUNT, offsetof(struct params, pairs), "10",
	  "curvature pairs sampled per iteration", .min = 1, .max = 1024 },
	{ "radius", OPT_REAL, offsetof(struct params, radius), "1", "initial trust-region radius",
	  .min = RADIUS_MIN, .max = RADIUS_MAX },
	{ 0 }
};

struct state {
	struct sync_env env;
	size_t m;
	float radius;
	float *s, *y; /* [m][count] */
	/* One message: the gradient [count], then the lower triangle of S'Y, row by row. */
	float *grad;
	double *inverse; /* [m][m] of S'Y; rows and columns of rejected pairs are 0 */
	double *solved;	 /* [m] */
	float *small;	 /* [m] */
	float *step, *residual, *direction, *product; /* [count] each, in one block */
};

static const struct sync_array arrays[] = {
	{ "ds_lsr1.radius", SYNC_FLOATS(struct state, radius), .shared = true },
	{ SYNC_VECTORS(struct state, step, 4) },
	{ 0 },
};

static size_t triangle(size_t rows)
{
	return rows * (rows + 1) / 2;
}

static int ds_lsr1_init(void *memory, const void *given, const struct sync_env *env,
			struct error *err)
{
	const struct params *params = given;
	struct state *state = memory;
	size_t count = env->count, m = params->pairs < count ? params->pairs : count;

	(void)err;
	state->env = *env;
	state->m = m;
	state->radius = (float)params->radius;
	state->s = sync_own(env, xcalloc(2 * m * count, sizeof(float)));
	state->y = state->s + m * count;
	state->grad = sync_own(env, xcalloc(count + triangle(m), sizeof(float)));
	state->inverse = sync_own(env, xcalloc(m * m + m, sizeof(double)));
	state->solved = state->inverse + m * m;
	state->small = sync_own(env, xcalloc(m, sizeof(float)));
	state->residual = state->step + count;
	state->direction = state->residual + count;
	state->product = state->direction + count;
	return 0;
}

static double inner(const struct state *state, const float *a, const float *b)
{
	return norms_dot(a, b, state->env.count);
}

static int sum_over_ranks(struct state *state, float *x, size_t count, struct error *err)
{
	return coll_allreduce(state->env.net, state->env.world, COLL_AUTO, x, count, err);
}

static void sample_pairs(struct state *state, size_t step, const float *weight)
{
	size_t count = state->env.count;
	float *entry = state->grad + count;

	memset(state->s, 0, state->m * count * sizeof(float));
	for (size_t j = 0; j < state->m; j++) {
		struct rng rng = rng_make(state->env.seed, RNG_FACTORS, j, step);
		float *s = state->s + j * count, *y = state->y + j * count;

		rng_add_normals(&rng, 0, 1 / sqrt((double)count), s, count);
		objective_hessian(solver_objective(&state->env), weight, s, y);
		for (size_t i = 0; i <= j; i++)
			*entry++ = (float)inner(state, s, state->y + i * count);
	}
}

/* Sets state->solved to the product of the inverse's first n rows and columns with x[n]. */
static void apply_inverse(struct state *state, const float *x, size_t n)
{
	for (size_t i = 0; i < n; i++) {
		state->solved[i] = 0;
		for (size_t k = 0; k < n; k++)
			state->solved[i] += state->inverse[i * state->m + k] * x[k];
	}
}

/* Grows the inverse by one pair at a time. The pivot is s'(y - Bs), the denominator of SR1. */
static void invert_pairs(struct state *state)
{
	const float *lower = state->grad + state->env.count;
	size_t m = state->m;
	double largest = 0, *w = state->solved;

	memset(state->inverse, 0, m * m * sizeof(double));
	for (size_t j = 0; j < m; j++)
		largest = fmax(largest, fabsf(lower[triangle(j) + j]));
	for (size_t j = 0; j < m; j++) {
		const float *row = lower + triangle(j);
		double pivot = row[j];

		apply_inverse(state, row, j);
		for (size_t i = 0; i < j; i++)
			pivot -= row[i] * w[i];
		if (fabs(pivot) <= PIVOT_MIN * largest)
			continue;
		w[j] = -1;
		for (size_t i = 0; i <= j; i++)
			for (size_t k = 0; k <= j; k++)
				state->inverse[i * m + k] += w[i] * w[k] / pivot;
	}
}

/* product = B direction */
static int multiply_direction(struct state *state, struct error *err)
{
	size_t count = state->env.count;

	for (size_t j = 0; j < state->m; j++)
		state->small[j] = (float)inner(state, state->y + j * count, state->direction);
	if (sum_over_ranks(state, state->small, state->m, err) < 0)
		return -1;
	apply_inverse(state, state->small, state->m);
	memset(state->product, 0, count * sizeof(float));
	for (size_t j = 0; j < state->m; j++)
		cpu_axpy(state->product, (float)state->solved[j], state->y + j * count, count);
	return sum_over_ranks(state, state->product, count, err);
}

/* Returns the multiple of the direction that takes the step to the edge of the trust region. */
static double reach_boundary(const struct state *state)
{
	double along = inner(state, state->step, state->direction);
	double square = inner(state, state->direction, state->direction);
	double room =
		(double)state->radius * state->radius - inner(state, state->step, state->step);

	return (sqrt(along * along + square * fmax(room, 0)) - along) / square;
}

/* Steihaug's method. Leaves the step p, and the residual g + Bp. B has rank m at most, so m + 1
 * products are enough. */
static int solve_subproblem(struct state *state, struct error *err)
{
	size_t count = state->env.count;
	double square = inner(state, state->grad, state->grad), keep = 0;
	double enough = RESIDUAL_MAX * RESIDUAL_MAX * square;

	memset(state->step, 0, 4 * count * sizeof(float));
	memcpy(state->residual, state->grad, count * sizeof(float));
	for (size_t k = 0; k <= state->m && square > enough; k++) {
		double curvature, limit, length, before = square;

		for (size_t i = 0; i < count; i++)
			state->direction[i] =
				(float)(keep * state->direction[i] - state->residual[i]);
		if (multiply_direction(state, err) < 0)
			return -1;
		curvature = inner(state, state->direction, state->product);
		limit = reach_boundary(state);
		length = curvature > 0 ? fmin(square / curvature, limit) : limit;
		for (size_t i = 0; i < count; i++) {
			state->step[i] += (float)(length * state->direction[i]);
			state->residual[i] += (float)(length * state->product[i]);
		}
		if (length == limit)
			break;
		square = inner(state, state->residual, state->residual);
		keep = square / before;
	}
	return 0;
}

/* Takes the step if it lowers the objective, whose local part is `value`, and adapts the radius. */
static int try_step(struct state *state, double value, float *weight, struct error *err)
{
	size_t count = state->env.count;
	const float *p = state->step;
	double predicted = -(inner(state, p, state->grad) + inner(state, p, state->residual)) / 2;
	double length = sqrt(inner(state, p, p)), ratio;
	float *trial = state->product, decrease;

	cpu_sum(trial, (const float *const[]){ weight, p }, 2, count);
	decrease = (float)(value - objective_value(solver_objective(&state->env), trial, NULL));
	if (sum_over_ranks(state, &decrease, 1, err) < 0)
		return -1;
	ratio = predicted > 0 && isfinite(decrease) ? decrease / predicted : 0;
	if (ratio > 1e-4)
		memcpy(weight, trial, count * sizeof(*weight));
	if (ratio > 0.75 && length > 0.8 * state->radius)
		state->radius = (float)fmin(2.0 * state->radius, RADIUS_MAX);
	else if (ratio < 0.1)
		state->radius = (float)fmax(0.5 * state->radius, RADIUS_MIN);
	return 0;
}

static int ds_lsr1_iterate(void *memory, size_t step, float *weight, struct error *err)
{
	struct state *state = memory;
	double value = objective_value(solver_objective(&state->env), weight, state->grad);

	sample_pairs(state, step, weight);
	if (sum_over_ranks(state, state->grad, state->env.count + triangle(state->m), err) < 0)
		return -1;
	invert_pairs(state);
	if (solve_subproblem(state, err) < 0)
		return -1;
	return try_step(state, value, weight, err);
}

/* Counts `grad`, `s` and `y`. */
static struct sync_memory ds_lsr1_memory(const void *params, const struct sync_sizes *sizes)
{
	const struct params *given = params;

	(void)sizes;
	return (struct sync_memory){ .arrays = OBJECTIVE_COPIES + 1 + 2 * (double)given->pairs };
}

static const struct solver solver = { .iterations = 100,
				      .needs_smooth = true,
				      .iterate = ds_lsr1_iterate };

const struct sync_strategy sync_ds_lsr1 = {
	.entry = { .name = "ds_lsr1",
		   .summary = "solver: sampled quasi-Newton steps, for smooth models",
		   .options = options,
		   .params_size = sizeof(struct params) },
	.state_size = sizeof(struct state),
	.arrays = arrays,
	.payload = SYNC_PAYLOAD_RAW_GRADIENTS,
	.own_samples = true,
	.replicated = true,
	.memory = ds_lsr1_memory,
	SOLVER_MEMBERS(&solver),
	.init = ds_lsr1_init,
};
