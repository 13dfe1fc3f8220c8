/*
 * fedavg with a proximal term, which draws a rank's weights back to the initial ones of the round:
 * Li et al., "Federated optimization in heterogeneous networks", MLSys 2020. The loss gains mu/2 |w
 * - w_round|^2, the gradient mu (w - w_round).
 */
#include "runtime/sync/core/strategy.h"

#include "lib/base/buf.h"
#include "runtime/sync/rounds/round_service.h"

struct params {
	struct round_params round;
	double mu;
};

static const struct opt options[] = { { ROUND_PERIOD },
				      { ROUND_CLIENTS },
				      { ROUND_AGGREGATION },
				      { ROUND_MEMORY },
				      { ROUND_QUORUM },
				      { ROUND_DEADLINE },
				      { ROUND_STALENESS },
				      { "mu", OPT_REAL, offsetof(struct params, mu), "0.01",
					"coefficient of the proximal term", .min = 0, .max = 1e3 },
				      { 0 } };

struct state {
	struct round round;
	float mu;
};

static int fedprox_init(void *memory, const void *params, const struct sync_env *env,
			struct error *err)
{
	struct state *state = memory;
	const struct params *given = params;

	state->mu = (float)given->mu;
	return service_init(&state->round, &given->round, env, err);
}

static int fedprox_gradients(void *memory, size_t step, const struct buckets *batch,
			     struct error *err)
{
	const struct state *state = memory;
	const float *weight = state->round.weight, *model = state->round.model;

	(void)step;
	(void)err;
	for (size_t i = buckets_start(batch); i < buckets_end(batch); i++)
		batch->block[i] += state->mu * (weight[i] - model[i]);
	return 0;
}

static void fedprox_advise(const void *params, const struct sync_conditions *conditions,
			   struct buf *out)
{
	const double harmless = 0.001;

	round_advise(params, conditions, out);
	if (!out->length && conditions->adaptive && !conditions->uneven_labels &&
	    ((const struct params *)params)->mu > harmless)
		buf_addf(out,
			 "an adaptive optimizer amplifies the proximal term, which slows training; "
			 "set sync.mu=%g",
			 harmless);
}

const struct sync_strategy sync_fedprox = {
	.entry = { .name = "fedprox",
		   .summary = "fedavg with a proximal term that limits client drift",
		   .options = options,
		   .params_size = sizeof(struct params) },
	.state_size = sizeof(struct state),
	.arrays = round_arrays,
	.payload = SYNC_PAYLOAD_GROUP_DELTAS,
	SERVICE_STRATEGY,
	.planning = { .advise = fedprox_advise, ROUND_PLANNING },
	.specialise = service_specialise,
	.init = fedprox_init,
	.average = round_begin,
	.gradients = fedprox_gradients,
	.weights = round_weights,
	.aggregate = round_aggregate,
};
