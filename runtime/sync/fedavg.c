/*
 * Federated averaging: the clients sampled for a round train alone, and all ranks get the mean of
 * their weights, weighted by samples: McMahan et al., "Communication-efficient learning of deep
 * networks from decentralized data", AISTATS 2017, algorithm 1. Optimizer state stays local.
 */
#include "runtime/sync/core/strategy.h"

#include "runtime/sync/rounds/private_round.h"
#include "runtime/sync/rounds/round_service.h"

#define ROW(field) offsetof(struct private_round_params, field)

static const struct opt options[] = {
	{ ROUND_PERIOD },
	{ ROUND_CLIENTS },
	{ ROUND_AGGREGATION },
	{ ROUND_MEMORY },
	{ ROUND_QUORUM },
	{ ROUND_DEADLINE },
	{ ROUND_STALENESS },
	{ "clip", OPT_REAL, ROW(clip), "0", "clip each client's update to this norm; 0: no limit",
	  .min = 0, .max = 1e9 },
	{ "noise_multiplier", OPT_REAL, ROW(noise_multiplier), "0",
	  "for differential privacy: each client's noise, relative to clip", .min = 0, .max = 1e3 },
	{ "delta", OPT_REAL, ROW(delta), "1e-5", "delta at which the privacy loss is reported",
	  .min = 1e-12, .max = 0.5 },
	{ 0 }
};

static int fedavg_init(void *memory, const void *params, const struct sync_env *env,
		       struct error *err)
{
	return service_init(memory, params, env, err);
}

/* A shorter period would spend more privacy. */
static void fedavg_advise(const void *params, const struct sync_conditions *conditions,
			  struct buf *out)
{
	if (((const struct private_round_params *)params)->noise_multiplier == 0)
		round_advise(params, conditions, out);
}

const struct sync_strategy sync_fedavg = {
	.entry = { .name = "fedavg",
		   .summary = "federated averaging: local training, averaged over sampled ranks",
		   .options = options,
		   .params_size = sizeof(struct private_round_params) },
	.state_size = sizeof(struct round),
	.arrays = round_arrays,
	.payload = SYNC_PAYLOAD_GROUP_DELTAS,
	.own_samples = true,
	.weighs = true,
	.memory = round_memory,
	.planning = { .advise = fedavg_advise,
		      .check = private_round_check,
		      .wants_links = round_aggregates,
		      .aggregation = round_aggregation,
		      .pattern = round_pattern },
	.specialise = private_round_specialise,
	.init = fedavg_init,
	.average = round_begin,
	.weights = round_weights,
	.skips = round_skips,
	.report = round_report,
	.aggregate = round_aggregate,
	.fini = service_fini,
};
