/*
 * Stale synchronous parallel: a rank waits only while it is too many steps ahead of another. Ho et
 * al., "More effective distributed ML via a stale synchronous parallel parameter server", NIPS
 * 2013. Here clocks count completed steps and never differ by more than `bound`; the weights of a
 * step include every update except those of the last `bound` steps.
 */
#include "lib/base/error.h"
#include "runtime/sync/server/server.h"

static const struct opt options[] = {
	SERVER_OPTIONS,
	SERVER_OVERLAP,
	{ "bound", OPT_COUNT, offsetof(struct server_params, rule.bound), "4",
	  "staleness bound: maximum steps that a rank may be ahead of another", .min = 1,
	  .max = 1e6 },
	DAMPENING_OPTIONS(struct server_params, rule.dampening, "constant"),
	{ 0 }
};

static int ssp_init(void *memory, const void *params, const struct sync_env *env, struct error *err)
{
	const struct server_params *given = params;

	if (given->rule.overlap && given->rule.bound < 2)
		return error_set(err, "sync.bound: must be at least 2 with sync.overlap; increase "
				      "it, or set sync.overlap: no");
	return server_init(memory, params, env, err);
}

const struct sync_strategy sync_ssp = {
	.entry = { .name = "ssp",
		   .summary = "stale synchronous parameter server, with a staleness bound",
		   .options = options,
		   .params_size = sizeof(struct server_params) },
	.state_size = sizeof(struct server *),
	.arrays = server_arrays,
	.memory = server_memory,
	.init = ssp_init,
	SERVER_STRATEGY,
	.fini = server_fini,
};
