/* Asynchronous parallel: no rank waits for another. Dean et al., "Large scale distributed deep
 * networks", NIPS 2012. */
#include "lib/base/buf.h"
#include "runtime/sync/server/server.h"

struct params {
	struct server_params server;
	struct dampening dampening;
	bool overlap;
};

static const struct opt options[] = { SERVER_OPTIONS(struct params, server),
				      SERVER_OVERLAP(struct params, overlap),
				      DAMPENING_OPTIONS(struct params, dampening, "constant"),
				      { 0 } };

static int asp_init(void *memory, const void *params, const struct sync_env *env, struct error *err)
{
	const struct params *given = params;
	struct server_rule rule = { .dampening = given->dampening, .overlap = given->overlap };

	return server_init(memory, &given->server, &rule, env, err);
}

static void asp_advise(const void *params, const struct sync_conditions *conditions,
		       struct buf *out)
{
	(void)params;
	if (conditions->adaptive)
		buf_addf(out, "updates of unbounded staleness can slow training with an adaptive "
			      "optimizer; set sync.strategy=ssp");
}

const struct sync_strategy sync_asp = {
	.entry = { .name = "asp",
		   .summary = "asynchronous parameter server, sharded across the ranks",
		   .options = options,
		   .params_size = sizeof(struct params) },
	.state_size = sizeof(struct server *),
	.arrays = server_arrays,
	.memory = server_memory,
	.planning = { .advise = asp_advise },
	.init = asp_init,
	SERVER_STRATEGY,
	.fini = server_fini,
};
