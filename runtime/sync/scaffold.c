/*
 * fedavg with control variates, which correct the gradients of each rank for client drift:
 * Karimireddy et al., "SCAFFOLD: Stochastic controlled averaging for federated learning", ICML
 * 2020. A rank's control variate c_i is the mean of its gradients in the last round in which it was
 * a client, and c the mean of all c_i, weighted by samples; the gradient becomes g - c_i + c. With
 * SGD this equals option II of the paper, c_i+ = c_i - c + (x - y_i) / (K lr), but needs no
 * learning rate and suits any optimizer.
 *
 * A client sends c_i+ - c_i. If that is compressed, its c_i changes by the compressed value, so
 * that c remains the mean of all c_i.
 */
#include "runtime/sync/core/strategy.h"

#include <string.h>

#include "lib/base/buf.h"
#include "runtime/device/cpu.h"
#include "runtime/exchange/exchange.h"
#include "runtime/sync/rounds/round_service.h"

static const struct opt options[] = {
	{ ROUND_PERIOD }, { ROUND_CLIENTS }, { ROUND_AGGREGATION }, { ROUND_MEMORY }, { 0 }
};

struct state {
	struct round round;
	float *own, *all; /* [count] c_i, c */
	float *sum;	  /* [count] sum of this rank's gradients in the round */
	float *sent;	  /* [count] mean as sent; NULL: uncompressed */
};

/* c is not shared, because it must remain the mean of the c_i. */
static const struct sync_array arrays[] = {
	{ SYNC_STRUCT(struct state, round, round_arrays) },
	{ "own", SYNC_VECTOR(struct state, own) },
	{ "all", SYNC_VECTOR(struct state, all) },
	{ "sum", SYNC_VECTOR(struct state, sum) },
	{ SYNC_VECTOR(struct state, sent), .is_needed = sync_is_lossy },
	{ 0 },
};

static int scaffold_init(void *memory, const void *params, const struct sync_env *env,
			 struct error *err)
{
	struct state *state = memory;

	if (service_init(&state->round, params, env, err) < 0)
		return -1;
	state->round.env.velocity =
		NULL; /* the corrected gradients of all ranks have the same direction */
	return 0;
}

static int scaffold_gradients(void *memory, size_t step, const struct buckets *batch,
			      struct error *err)
{
	struct state *state = memory;
	const float *own = state->own, *all = state->all;
	float *sum = state->sum, *grad = batch->block;

	(void)step;
	(void)err;
	for (size_t i = buckets_start(batch); i < buckets_end(batch); i++) {
		sum[i] += grad[i];
		grad[i] += all[i] - own[i];
	}
	return 0;
}

/* change[count] of the clients becomes its mean over them. */
static int average_changes(struct state *state, size_t step, float *change, struct error *err)
{
	const struct round *round = &state->round;
	size_t count = round->env.count;
	float part = (float)sync_part(&round->env, round->env.world);

	cpu_add(state->own, change, count);
	cpu_scale(change, part, count);
	if (state->sent)
		memset(state->sent, 0, count * sizeof(*state->sent));
	if (exchange_average(round->env.exchange, &round->clients, step, change, state->sent, err) <
	    0)
		return -1;
	if (!state->sent || round->clients.count == 1)
		return 0;
	for (size_t i = 0; i < count && part > 0; i++) /* removes the part that was not sent */
		state->own[i] -= (change[i] - state->sent[i]) / part;
	memcpy(change, state->sent, count * sizeof(*change));
	return 0;
}

static int move_variates(struct state *state, size_t step, struct error *err)
{
	struct round *round = &state->round;
	size_t count = round->env.count;
	float *change = state->sum;

	if (round->is_client) {
		cpu_scale(change, 1 / (float)round->params.period, count);
		cpu_axpy(change, -1, state->own, count);
		if (average_changes(state, step, change, err) < 0)
			return -1;
	}
	if (round_broadcast(round, change, err) < 0)
		return -1;
	cpu_scale(change, (float)round->clients.count / (float)round->env.world->count, count);
	cpu_add(state->all, change, count);
	memset(state->sum, 0, count * sizeof(*state->sum));
	return 0;
}

static int scaffold_weights(void *memory, size_t step, float *weight, struct error *err)
{
	struct state *state = memory;

	if (!round_ends(&state->round, step))
		return 0;
	if (round_average(&state->round, step, weight, err) < 0)
		return -1;
	return move_variates(state, step, err);
}

static void scaffold_advise(const void *params, const struct sync_conditions *conditions,
			    struct buf *out)
{
	round_advise(params, conditions, out);
	if (!out->length && conditions->adaptive && !conditions->uneven_labels)
		buf_addf(out, "on IID data, control variates only add noise, which can slow an "
			      "adaptive optimizer; set sync.strategy=fedavg");
}

const struct sync_strategy sync_scaffold = {
	.entry = { .name = "scaffold",
		   .summary = "fedavg with control variates that correct client drift",
		   .options = options,
		   .params_size = sizeof(struct round_params) },
	.state_size = sizeof(struct state),
	.arrays = arrays,
	.payload = SYNC_PAYLOAD_GROUP_DELTAS,
	SERVICE_STRATEGY,
	.planning = { .advise = scaffold_advise, ROUND_PLANNING },
	.specialise = service_specialise,
	.init = scaffold_init,
	.average = round_begin,
	.gradients = scaffold_gradients,
	.weights = scaffold_weights,
	.aggregate = round_aggregate,
};
