/*
 * Bulk synchronous parallel with a parameter server: it applies the updates of a step once all have
 * arrived, in the order of the ranks, so that runs are reproducible bit for bit. With sgd, with or
 * without momentum, this equals bsp within rounding; with optimizers that are not linear, each rank
 * applies its own.
 */
#include "runtime/sync/server/server.h"

static const struct opt options[] = { SERVER_OPTIONS, { 0 } };

static int bsp_ps_init(void *memory, const void *params, const struct sync_env *env,
		       struct error *err)
{
	struct server_params server = *(const struct server_params *)params;

	server.rule = (struct server_rule){ .bound = 1, .rounds = true };
	return server_init(memory, &server, env, err);
}

/* A holder keeps every rank's update until the round is complete. */
static struct sync_memory bsp_ps_memory(const void *params, const struct sync_sizes *sizes)
{
	struct sync_memory memory = server_memory(params, sizes);

	memory.arrays += (double)sizes->ranks * server_shard(params, sizes);
	return memory;
}

const struct sync_strategy sync_bsp_ps = {
	.entry = { .name = "bsp_ps",
		   .summary = "bulk synchronous parameter server",
		   .options = options,
		   .params_size = sizeof(struct server_params) },
	.state_size = sizeof(struct server *),
	.arrays = server_arrays,
	.memory = bsp_ps_memory,
	.init = bsp_ps_init,
	SERVER_STRATEGY,
	.lockstep = true,
	.fini = server_fini,
};
