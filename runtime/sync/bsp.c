/* Bulk synchronous parallel: an allreduce of the gradients in every step. */
#include "runtime/sync/core/strategy.h"

#include "runtime/exchange/exchange.h"

extern const struct sync_strategy sync_bsp_updates;

struct state {
	struct sync_env env;
};

static int bsp_init(void *memory, const void *params, const struct sync_env *env, struct error *err)
{
	struct state *state = memory;

	(void)params;
	(void)err;
	state->env = *env;
	return 0;
}

static int bsp_gradients(void *memory, size_t step, const struct buckets *batch, struct error *err)
{
	struct state *state = memory;

	return exchange_sum_buckets(state->env.exchange, state->env.summing, step, batch, err);
}

const struct sync_strategy sync_bsp = {
	.entry = { .name = "bsp", .summary = "bulk synchronous: allreduces gradients every step" },
	.state_size = sizeof(struct state),
	.replicated = true,
	.only_sums = true,
	.in_slices = true,
	.with_updates = &sync_bsp_updates,
	.planning = { .any_order = true },
	.init = bsp_init,
	.gradients = bsp_gradients,
};
