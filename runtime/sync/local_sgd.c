/*
 * Each rank trains alone, and the weights are averaged every `period` steps: Stich, "Local SGD
 * converges fast and communicates little", ICLR 2019. Optimizer state stays local. The period may
 * adapt to the divergence of the ranks, after Jiang and Agrawal, "Adaptive periodic averaging",
 * arXiv 2007.06134: all ranks measure it at each average, and so have the same period.
 */
#include "runtime/sync/core/strategy.h"

#include <math.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/plan/pattern.h"
#include "runtime/device/cpu.h"
#include "runtime/sync/core/velocity.h"
#include "runtime/sync/rounds/reference.h"
#include "runtime/sync/rounds/streaming.h"

struct params {
	struct streaming_params stream;
	size_t longest;
	double divergence;
};

#define ROW(field) offsetof(struct params, field)

static const struct opt options[] = {
	{ ROUND_PERIOD },
	{ STREAMING_FRAGMENTS },
	{ STREAMING_DELAY },
	{ STREAMING_ISLANDS },
	{ STREAMING_WARMUP },
	{ "divergence", OPT_REAL, ROW(divergence), "0",
	  "threshold for adapting the period, which grows while the ranks' weights differ from "
	  "their mean by less than this fraction and halves otherwise; 0: fixed period",
	  .min = 0, .max = 1 },
	{ "longest", OPT_COUNT, ROW(longest), "256", "maximum adaptive period, in steps", .min = 1,
	  .max = 1e6 },
	{ 0 }
};

struct state {
	struct sync_env env;
	struct params params;
	struct references references;
	float *origin;	  /* [count] the last average; NULL: not needed */
	float has_origin; /* 1: `origin` is valid */
	float pace[2];	  /* adaptive period, and the steps since the last average */
	float *before;	  /* [count] weights before an average; NULL: constant period */
	bool averaged;	  /* the last step ended with an average */
	double distance;  /* distance from the mean before it, relative to the mean */
};

enum { PERIOD, SINCE };

static bool adapts_period(const void *params, const struct sync_sizes *sizes)
{
	(void)sizes;
	return ((const struct params *)params)->divergence > 0;
}

static bool has_velocity(const void *params, const struct sync_sizes *sizes)
{
	(void)params;
	return sizes->velocity;
}

static const struct sync_array arrays[] = {
	{ SYNC_LIST(struct state, references, references_list) },
	{ "pace", SYNC_FLOATS(struct state, pace), .is_needed = adapts_period, .shared = true },
	{ SYNC_VECTOR(struct state, before), .is_needed = adapts_period },
	{ "origin", SYNC_VECTOR(struct state, origin), .is_needed = has_velocity, .shared = true },
	{ "met_before", SYNC_FLOATS(struct state, has_origin), .is_needed = has_velocity,
	  .shared = true },
	{ 0 },
};

static int local_sgd_init(void *memory, const void *params, const struct sync_env *env,
			  struct error *err)
{
	struct state *state = memory;

	state->env = *env;
	state->params = *(const struct params *)params;
	state->params.stream.round.period = round_period(&state->params.stream.round, env);
	state->distance = NAN;
	if (state->params.divergence > 0) {
		if (state->params.stream.round.period > state->params.longest)
			return error_set(err,
					 "sync.longest: the maximum period (%zu) must be at least "
					 "sync.period (%zu)",
					 state->params.longest, state->params.stream.round.period);
		state->pace[PERIOD] = (float)state->params.stream.round.period;
	}
	state->references = references_new(env, 1);
	return 0;
}

/* A quarter up, half down: too long a period costs accuracy, too short a one only time. */
static void local_sgd_adapt(struct state *state, double divergence)
{
	size_t period = (size_t)state->pace[PERIOD];

	if (divergence <= state->params.divergence)
		period += period / 4 + 1;
	else if (divergence > state->params.divergence)
		period = period / 2;
	if (period < 1)
		period = 1;
	state->pace[PERIOD] = (float)numbers_min(period, state->params.longest);
}

/* Values computed from the mean and from sums have the same bits on all ranks. */
static int local_sgd_measure(struct state *state, const float *weight, struct error *err)
{
	const struct sync_env *env = &state->env;
	const float *mean = state->references.x ? state->references.x : weight;
	double size = cpu_sum_squares(mean, env->count);
	float squares;

	cpu_axpy(state->before, -1, mean, env->count);
	squares = (float)cpu_sum_squares(state->before, env->count);
	if (env->sum_parts) {
		float sums[] = { squares, (float)size };

		if (env->sum_parts(env->parts_arg, sums, ARRAY_SIZE(sums), err) < 0)
			return -1;
		squares = sums[0];
		size = (double)sums[1];
	}
	state->distance = sqrt((double)squares / size);
	if (coll_allreduce(env->net, env->world, COLL_AUTO, &squares, 1, err) < 0)
		return -1;
	local_sgd_adapt(state, sqrt((double)squares / env->world->count / size));
	return 0;
}

static bool local_sgd_skips(const void *memory, size_t step)
{
	const struct state *state = memory;

	return state->before ? state->pace[SINCE] + 1 < state->pace[PERIOD]
			     : (step + 1) % state->params.stream.round.period != 0;
}

/* Counts a step. Returns the number of steps since the last average if one is due, else 0. */
static size_t due(struct state *state, size_t step)
{
	bool skips = local_sgd_skips(state, step);
	size_t steps = (size_t)state->pace[SINCE] + 1;

	if (!state->before)
		return skips ? 0 : state->params.stream.round.period;
	state->pace[SINCE] = skips ? (float)steps : 0;
	return skips ? 0 : steps;
}

/* Scales the movement since the last average, so that the plain mean of the ranks is the mean
 * weighted by samples. */
static void local_sgd_weigh(const struct state *state, float *weight)
{
	const struct references *references = &state->references;
	bool known = references->x && references->valid[0] != 0;

	sync_weigh(weight, known ? references->x : NULL,
		   (float)sync_part(&state->env, state->env.world), state->env.count);
}

/* Called from the second average on. */
static void local_sgd_follow(struct state *state, size_t step, size_t steps, const float *weight)
{
	if (state->has_origin != 0)
		velocity_follow(&state->env, velocity_rates(&state->env, step, steps),
				state->origin, weight);
	memcpy(state->origin, weight, state->env.count * sizeof(*weight));
	state->has_origin = 1;
}

static int local_sgd_weights(void *memory, size_t step, float *weight, struct error *err)
{
	struct state *state = memory;
	const struct sync_env *env = &state->env;
	size_t steps = due(state, step);

	state->averaged = steps > 0;
	if (!state->averaged)
		return 0;
	if (state->before)
		memcpy(state->before, weight, env->count * sizeof(*weight));
	local_sgd_weigh(state, weight);
	if (reference_average(&state->references, env, env->world, 0, step, weight, err) < 0)
		return -1;
	if (state->origin)
		local_sgd_follow(state, step, steps, weight);
	return state->before ? local_sgd_measure(state, weight, err) : 0;
}

static void local_sgd_report(void *memory, struct drift *drift)
{
	const struct state *state = memory;

	if (!state->averaged)
		return;
	drift->participants = state->env.world->count;
	drift->consensus = state->distance;
}

static int local_sgd_stream(void *memory, const void *params, const struct sync_env *env,
			    struct error *err)
{
	const struct params *given = params;
	struct streaming_rule rule = { .lr = 1, .keeps_error = true };

	return streaming_init(memory, &given->stream, &rule, env, err);
}

static void local_sgd_specialise(const void *params, struct sync_strategy *copy)
{
	copy->in_slices = ((const struct params *)params)->divergence == 0;
	if (!streaming_is_wanted(params))
		return;
	streaming_specialise(params, copy);
	copy->init = local_sgd_stream;
}

static int local_sgd_check(const void *params, struct error *err)
{
	const struct params *given = params;

	if (given->divergence > 0 && streaming_is_wanted(params))
		return error_set(
			err,
			"sync.divergence: an adaptive period cannot be combined with "
			"sync.fragments, sync.delay, sync.islands or sync.warmup; set it to 0");
	return streaming_check(params, err);
}

/* Compression adds a reference, and the difference of exchange_average. */
static struct sync_memory local_sgd_memory(const void *params, const struct sync_sizes *sizes)
{
	(void)params;
	return (struct sync_memory){ .arrays = sizes->lossy * (sizes->ranks > 1 ? 2 : 1) };
}

static void local_sgd_pattern(const void *params, const struct sync_env *env, struct pattern *out)
{
	if (adapts_period(params, NULL))
		pattern_add_group(out, 0, env->world->ranks, env->world->count);
	else
		streaming_pattern(params, env, out);
}

const struct sync_strategy sync_local_sgd = {
	.entry = { .name = "local_sgd",
		   .summary = "local SGD: weights are averaged every `period` steps",
		   .options = options,
		   .params_size = sizeof(struct params) },
	.state_size = sizeof(struct state),
	.arrays = arrays,
	.payload = SYNC_PAYLOAD_GROUP_DELTAS,
	.own_samples = true,
	.weighs = true,
	.memory = local_sgd_memory,
	.planning = { .any_order = true,
		      .pattern = local_sgd_pattern,
		      .advise = round_advise,
		      .check = local_sgd_check,
		      .wants_groups = streaming_wants_groups },
	.specialise = local_sgd_specialise,
	.init = local_sgd_init,
	.weights = local_sgd_weights,
	.skips = local_sgd_skips,
	.report = local_sgd_report,
};
