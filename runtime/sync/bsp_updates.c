/*
 * The form of `bsp` that compresses updates instead of gradients (compress.target). Each rank runs
 * its own optimizer, so that an adaptive one never sees sparse, delayed gradients. With the shared
 * weights r, and a rank's weights x after its update:
 *
 *	r = r + mean Q(x - r)
 *	x = r + e
 *
 * The compression error e stays in the rank's weights, so its next gradients account for the part
 * of its updates that it has yet to send. Xie et al., "CSER: communication-efficient SGD with error
 * reset", NeurIPS 2020.
 */
#include "runtime/sync/core/strategy.h"

#include <string.h>

#include "runtime/device/cpu.h"
#include "runtime/exchange/exchange.h"

struct state {
	struct sync_env env;
	float *shared;	   /* [count] r, bit-identical on all ranks */
	float has_shared;  /* 1: `shared` is valid */
	float *difference; /* [count] scratch, so that a failed exchange leaves the weights intact
			    */
};

static const struct sync_array arrays[] = {
	{ "shared", SYNC_VECTOR(struct state, shared) },
	{ "has_shared", SYNC_FLOATS(struct state, has_shared) },
	{ SYNC_VECTOR(struct state, difference) },
	{ 0 },
};

static int updates_init(void *memory, const void *params, const struct sync_env *env,
			struct error *err)
{
	struct state *state = memory;

	(void)params;
	(void)err;
	state->env = *env;
	return 0;
}

/* The exchange's residual is zero between steps, because the weights hold the error. */
static void clear_residual(const struct sync_env *env)
{
	float *residual = exchange_residual(env->exchange);

	if (residual)
		memset(residual, 0, env->count * sizeof(*residual));
}

/* Ranks that start without saved state have equal weights. */
static int updates_begin(void *memory, size_t step, const float *weight, struct error *err)
{
	struct state *state = memory;

	(void)step;
	(void)err;
	if (state->has_shared != 0)
		return 0;
	memcpy(state->shared, weight, state->env.count * sizeof(*weight));
	state->has_shared = 1;
	clear_residual(&state->env);
	return 0;
}

static int updates_weights(void *memory, size_t step, float *weight, struct error *err)
{
	struct state *state = memory;
	const struct sync_env *env = &state->env;
	const float *residual = exchange_residual(env->exchange);

	for (size_t i = 0; i < env->count; i++)
		state->difference[i] = weight[i] - state->shared[i];
	if (exchange_mean(env->exchange, env->world, step, 0, state->difference, env->count, err) <
	    0)
		return -1;
	cpu_add(state->shared, state->difference, env->count);
	memcpy(weight, state->shared, env->count * sizeof(*weight));
	if (residual)
		cpu_add(weight, residual, env->count);
	clear_residual(env);
	return 0;
}

const struct sync_strategy sync_bsp_updates = {
	.entry = { .name = "bsp", .summary = "bulk synchronous: averages updates every step" },
	.state_size = sizeof(struct state),
	.arrays = arrays,
	.own_samples = true,
	.in_slices = true,
	.with_updates = &sync_bsp_updates,
	.follows = true,
	.planning = { .any_order = true },
	.init = updates_init,
	.average = updates_begin,
	.weights = updates_weights,
};
