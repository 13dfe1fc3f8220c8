/*
 * Each rank trains alone for a period; the mean change of the weights is the gradient of an outer
 * optimizer with Nesterov momentum: Douillard et al., "DiLoCo: Distributed low-communication
 * training of language models", arXiv 2311.08105, algorithm 1. With the change d of a round, which
 * took the model to the mean of the ranks:
 *
 *	v = outer_momentum * v + d
 *	model = mean + (outer_lr - 1) * d + outer_lr * outer_momentum * v
 */
#include "runtime/sync/core/strategy.h"

#include <string.h>

#include "runtime/sync/rounds/streaming.h"

struct params {
	struct streaming_params stream;
	double outer_lr, outer_momentum;
};

#define ROW(field) offsetof(struct params, field)

static const struct opt options[] = {
	{ ROUND_PERIOD },
	{ STREAMING_FRAGMENTS },
	{ STREAMING_DELAY },
	{ STREAMING_ISLANDS },
	{ STREAMING_WARMUP },
	{ "outer_lr", OPT_REAL, ROW(outer_lr), "0.7",
	  "learning rate of the outer optimizer; 1 with no momentum is plain averaging", .min = 0,
	  .max = 10 },
	{ "outer_momentum", OPT_REAL, ROW(outer_momentum), "0.5",
	  "Nesterov momentum of the outer optimizer; use 0.9 for rounds of hundreds of steps",
	  .min = 0, .max = 0.9999, .was = "0.9" },
	{ 0 }
};

struct state {
	struct round round;
	float lr, momentum;
	float *velocity; /* [count] */
	float *before;	 /* [count] the model at the start of the round */
};

static const struct sync_array arrays[] = {
	{ SYNC_STRUCT(struct state, round, round_arrays) },
	{ "velocity", SYNC_VECTOR(struct state, velocity), .shared = true },
	{ SYNC_VECTOR(struct state, before) },
	{ 0 },
};

static int diloco_init(void *memory, const void *params, const struct sync_env *env,
		       struct error *err)
{
	struct state *state = memory;
	const struct params *given = params;

	(void)err;
	state->lr = (float)given->outer_lr;
	state->momentum = (float)given->outer_momentum;
	round_init(&state->round, &given->stream.round, env);
	return 0;
}

static void outer_step(struct state *state)
{
	float *model = state->round.model;

	for (size_t i = 0; i < state->round.env.count; i++) {
		float change = model[i] - state->before[i], *velocity = &state->velocity[i], more;

		*velocity = state->momentum * *velocity + change;
		more = (state->lr - 1) * change + state->lr * state->momentum * *velocity;
		model[i] += more;
	}
}

static int diloco_weights(void *memory, size_t step, float *weight, struct error *err)
{
	struct state *state = memory;

	if (!round_ends(&state->round, step))
		return 0;
	memcpy(state->before, state->round.model, state->round.env.count * sizeof(*weight));
	if (round_average(&state->round, step, weight, err) < 0)
		return -1;
	outer_step(state);
	memcpy(weight, state->round.model, state->round.env.count * sizeof(*weight));
	return 0;
}

static int diloco_stream(void *memory, const void *params, const struct sync_env *env,
			 struct error *err)
{
	const struct params *given = params;
	struct streaming_rule rule = { .lr = given->outer_lr,
				       .momentum = given->outer_momentum,
				       .feedback = 1 };

	return streaming_init(memory, &given->stream, &rule, env, err);
}

static void diloco_specialise(const void *params, struct sync_strategy *copy)
{
	if (!streaming_is_wanted(params))
		return;
	streaming_specialise(params, copy);
	if (((const struct params *)params)->outer_momentum > 0)
		copy->arrays = streaming_momentum_arrays;
	copy->init = diloco_stream;
}

const struct sync_strategy sync_diloco = {
	.entry = { .name = "diloco",
		   .summary = "local SGD with an outer Nesterov optimizer",
		   .options = options,
		   .params_size = sizeof(struct params) },
	.state_size = sizeof(struct state),
	.arrays = arrays,
	.payload = SYNC_PAYLOAD_GROUP_DELTAS,
	.own_samples = true,
	.in_slices = true,
	.weighs = true,
	.memory = round_memory,
	.planning = { .any_order = true,
		      .advise = round_advise,
		      .check = streaming_check,
		      .wants_groups = streaming_wants_groups,
		      .pattern = streaming_pattern },
	.specialise = diloco_specialise,
	.init = diloco_init,
	.average = round_begin,
	.weights = diloco_weights,
	.skips = round_skips,
	.report = round_report,
};
