/*
 * A local method, then a global one: Hou et al., "FedChain: Chained algorithms for near-optimal
 * communication cost in federated learning", ICLR 2022, algorithm 1. Ranks train as in fedavg,
 * which converges fast at first; then all of them compare its result with the initial weights by
 * the loss on the same samples, and train the better one with the mean gradient of all ranks. An
 * update of that phase may accumulate the gradients of several steps, and may be accelerated: with
 * Nesterov momentum b, the weights w of an update are followed by w + b (w - w_before).
 */
#include "runtime/sync/core/strategy.h"

#include <math.h>
#include <string.h>

#include "lib/base/memory.h"
#include "runtime/device/cpu.h"
#include "runtime/exchange/exchange.h"
#include "runtime/sync/rounds/round_service.h"

struct params {
	struct round_params round;
	double change_over, acceleration, lr_factor;
	size_t batches, accumulate;
};

#define ROW(field) offsetof(struct params, field)

static const struct opt options[] = {
	{ ROUND_PERIOD },
	{ ROUND_CLIENTS },
	{ ROUND_AGGREGATION },
	{ ROUND_MEMORY },
	{ "switch", OPT_REAL, ROW(change_over), "0.5",
	  "fraction of the steps to train with fedavg, rounded to whole rounds", .min = 0,
	  .max = 1 },
	{ "batches", OPT_COUNT, ROW(batches), "4",
	  "batches per rank used to compare fedavg's result with the initial weights", .min = 1,
	  .max = 1e6 },
	{ "accumulate", OPT_COUNT, ROW(accumulate), "1",
	  "steps whose mean gradient makes one update after the switch", .min = 1, .max = 1e6 },
	{ "lr_factor", OPT_REAL, ROW(lr_factor), "1",
	  "factor on the learning rate after the switch", .min = 1e-6, .max = 1e6 },
	{ "acceleration", OPT_REAL, ROW(acceleration), "0",
	  "Nesterov momentum after the switch to bsp", .min = 0, .max = 0.9999 },
	{ 0 }
};

struct state {
	struct round round; /* round.model: after the switch, the previous update's weights */
	size_t batches, accumulate;
	double lr_factor;
	float acceleration;
	size_t local_steps;
	float switched; /* 1: gradients are summed by now */
	float *first;	/* [count] initial weights */
	float *sum;	/* [count] this rank's gradients since the last update; NULL: not needed */
	float terms;	/* steps in `sum`; fewer than usual after a change of ranks */
};

static bool accumulates(const void *params, const struct sync_sizes *sizes)
{
	(void)sizes;
	return ((const struct params *)params)->accumulate > 1;
}

static const struct sync_array arrays[] = {
	{ SYNC_STRUCT(struct state, round, round_arrays) },
	{ "first", SYNC_VECTOR(struct state, first), .shared = true },
	{ "switched", SYNC_FLOATS(struct state, switched), .shared = true },
	{ "sum", SYNC_VECTOR(struct state, sum), .is_needed = accumulates },
	{ "terms", SYNC_FLOATS(struct state, terms), .is_needed = accumulates },
	{ 0 },
};

/* Rounds up or down by half a period at most. */
static size_t whole_rounds(double part, size_t steps, size_t period)
{
	return part < 1 ? (size_t)llround(part * (double)steps / (double)period) * period : steps;
}

static int fedchain_init(void *memory, const void *params, const struct sync_env *env,
			 struct error *err)
{
	struct state *state = memory;
	const struct params *given = params;

	state->batches = given->batches;
	state->accumulate = given->accumulate;
	state->lr_factor = given->lr_factor;
	state->acceleration = (float)given->acceleration;
	state->local_steps = whole_rounds(given->change_over, env->budget.steps,
					  round_period(&given->round, env));
	return service_init(&state->round, &given->round, env, err);
}

static int fedchain_average(void *memory, size_t step, const float *weight, struct error *err)
{
	struct state *state = memory;

	if (state->round.begun == 0)
		memcpy(state->first, weight, state->round.env.count * sizeof(*weight));
	if (step >= state->local_steps)
		state->switched = 1;
	return round_begin(memory, step, weight, err);
}

/* Returns true if a step of the second phase updates the weights. */
static bool updates(const struct state *state, size_t step)
{
	return (step + 1) % state->accumulate == 0 || step + 1 == state->round.env.budget.steps;
}

static double fedchain_lr_factor(const void *memory, size_t step)
{
	const struct state *state = memory;

	if (state->switched == 0)
		return 1;
	return updates(state, step) ? state->lr_factor : 0;
}

/* Adds a batch to the sum. If the step updates the weights, moves the mean back into the batch. */
static void accumulate(const struct state *state, size_t step, const struct buckets *batch)
{
	size_t start = buckets_start(batch), end = buckets_end(batch);

	cpu_add(state->sum + start, batch->block + start, end - start);
	if (!updates(state, step))
		return;
	for (size_t i = start; i < end; i++) {
		batch->block[i] = state->sum[i] / (state->terms + 1);
		state->sum[i] = 0;
	}
}

static int fedchain_gradients(void *memory, size_t step, const struct buckets *batch,
			      struct error *err)
{
	const struct state *state = memory;
	const struct sync_env *env = &state->round.env;
	size_t start = buckets_start(batch);

	if (state->switched == 0)
		return 0;
	if (state->sum)
		accumulate(state, step, batch);
	if (!updates(state, step))
		return 0;
	if (env->share || env->samples)
		cpu_scale(batch->block + start, (float)sync_part(env, env->world),
			  buckets_end(batch) - start);
	return exchange_mean_buckets(env->exchange, env->world, step, batch, err);
}

/* Uses the samples of the next steps, on which no rank has trained recently. */
static double loss_of(const struct state *state, size_t step, const float *weight)
{
	const struct sync_env *env = &state->round.env;
	double sum = 0;

	for (size_t i = 1; i <= state->batches; i++)
		sum += env->loss(env->loss_arg, step + i, weight);
	return sum / (double)state->batches;
}

/* All ranks sum the same losses and so make the same choice. */
static int fedchain_choose(struct state *state, size_t step, struct error *err)
{
	const struct sync_env *env = &state->round.env;
	float *model = state->round.model, part = (float)sync_part(env, env->world);
	float losses[] = { part * (float)loss_of(state, step, state->first),
			   part * (float)loss_of(state, step, model) };

	if (coll_allreduce(env->net, env->world, COLL_AUTO, losses, ARRAY_SIZE(losses), err) < 0)
		return -1;
	if (!isfinite(losses[1]) || losses[0] <= losses[1])
		memcpy(model, state->first, env->count * sizeof(*model));
	return 0;
}

/* The optimizer state belongs to weights that may have been dropped, and is reset. */
static int change_over(struct state *state, size_t step, float *weight, struct error *err)
{
	const struct sync_env *env = &state->round.env;

	if (fedchain_choose(state, step, err) < 0)
		return -1;
	memcpy(weight, state->round.model, env->count * sizeof(*weight));
	for (size_t i = 0; i < env->slot_count; i++)
		memset(env->slots[i], 0, env->count * sizeof(float));
	return 0;
}

static void accelerate(struct state *state, float *weight)
{
	float *before = state->round.model;

	for (size_t i = 0; i < state->round.env.count; i++) {
		float stepped = weight[i];

		weight[i] += state->acceleration * (stepped - before[i]);
		before[i] = stepped;
	}
}

static int fedchain_weights(void *memory, size_t step, float *weight, struct error *err)
{
	struct state *state = memory;
	bool ends = round_ends(&state->round, step);

	if (state->switched != 0) {
		state->round.ended = false;
		state->terms = updates(state, step) ? 0 : state->terms + 1;
		if (state->acceleration > 0 && updates(state, step))
			accelerate(state, weight);
		return 0;
	}
	if (ends && round_average(&state->round, step, weight, err) < 0)
		return -1;
	if (step + 1 == state->local_steps && step + 1 < state->round.env.budget.steps)
		return change_over(state, step, weight, err);
	return 0;
}

static void fedchain_specialise(const void *params, struct sync_strategy *copy)
{
	const struct params *given = params;

	service_specialise(params, copy);
	if (given->accumulate > 1 || given->lr_factor != 1)
		copy->lr_factor = fedchain_lr_factor;
}

const struct sync_strategy sync_fedchain = {
	.entry = { .name = "fedchain",
		   .summary = "fedavg, then bsp; discards fedavg's result if the initial weights "
			      "are better",
		   .options = options,
		   .params_size = sizeof(struct params) },
	.state_size = sizeof(struct state),
	.arrays = arrays,
	SERVICE_STRATEGY,
	.evaluates = true,
	.changes_slots = true,
	.planning = { .advise = round_advise, ROUND_PLANNING },
	.specialise = fedchain_specialise,
	.init = fedchain_init,
	.average = fedchain_average,
	.gradients = fedchain_gradients,
	.weights = fedchain_weights,
};
