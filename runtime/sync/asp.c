/* Asynchronous parallel: no rank waits for another. Dean et al., "Large scale distributed deep
 * networks", NIPS 2012. */
#include "lib/base/buf.h"
#include "runtime/sync/server/server.h"

static const struct opt options[] = { SERVER_OPTIONS,
				      SERVER_OVERLAP,
				      DAMPENING_OPTIONS(struct server_params, rule.dampening,
							"constant"),
				      { 0 } };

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
		   .params_size = sizeof(struct server_params) },
	.state_size = sizeof(struct server *),
	.arrays = server_arrays,
	.memory = server_memory,
	.planning = { .advise = asp_advise },
	.init = server_init,
	SERVER_STRATEGY,
	.fini = server_fini,
};
