/*
 * Federated averaging: the clients sampled for a round train alone, and all ranks get the mean of
 * their weights, weighted by samples: McMahan et al., "Communication-efficient learning of deep
 * networks from decentralized data", AISTATS 2017, algorithm 1. Optimizer state stays local.
 *
 * Differentially private rounds follow McMahan et al., "Learning differentially private recurrent
 * language models", ICLR 2018. Each client clips its update. Unlike in the paper, it also adds the
 * noise itself, so the guarantee holds against those who see single updates.
 */
#include "runtime/sync/core/strategy.h"

#include <math.h>

#include "lib/base/error.h"
#include "lib/system/digest.h"
#include "runtime/sync/core/norms.h"
#include "runtime/sync/rounds/round_service.h"

enum { DRAWS = 512 }; /* per call of the generator; even */

static const double LEAST_NOISE = 1e-6; /* less would be lost in rounding */

struct params {
	struct round_params round;
	double clip;		 /* 0: none */
	double noise_multiplier; /* standard deviation in units of `clip`; 0: none */
	double delta;
};

#define ROW(field) offsetof(struct params, field)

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

struct state {
	struct round round;
	double clip, deviation;
};

/* The Box-Muller transform of words that are never sent or stored. */
static int draw_secret_normals(double normals[DRAWS], struct error *err)
{
	uint64_t words[DRAWS];

	if (random_bytes(words, sizeof(words), err) < 0)
		return -1;
	for (size_t i = 0; i < DRAWS; i += 2) {
		double radius = sqrt(-2 * log(((double)words[i] + 1) * 0x1p-64));
		double angle = 2 * acos(-1) * (double)words[i + 1] * 0x1p-64;

		normals[i] = radius * cos(angle);
		normals[i + 1] = radius * sin(angle);
	}
	return 0;
}

/* Sets weight to model + update * min(1, clip / |update|) + noise, with a single rounding. An
 * update that is not finite counts as zero, as no noise would hide it. */
static int protect_update(const struct state *state, float *weight, struct error *err)
{
	const float *model = state->round.model;
	size_t count = state->round.env.count;
	double squares = norms_squared_distance(weight, model, count);
	double factor = fmin(1, state->clip / sqrt(squares)), normals[DRAWS] = { 0 };

	for (size_t i = 0; i < count; i++) {
		double update = isfinite(squares) ? factor * ((double)weight[i] - model[i]) : 0;

		if (state->deviation > 0 && i % DRAWS == 0 && draw_secret_normals(normals, err) < 0)
			return -1;
		weight[i] = (float)(model[i] + (update + state->deviation * normals[i % DRAWS]));
	}
	return 0;
}

/* Weighting and compression come after the noise, so they cannot weaken the guarantee. */
static int clipped_weights(void *memory, size_t step, float *weight, struct error *err)
{
	struct state *state = memory;

	if (!round_ends(&state->round, step))
		return 0;
	if (protect_update(state, weight, err) < 0)
		return -1;
	return round_average(&state->round, step, weight, err);
}

static int fedavg_init(void *memory, const void *params, const struct sync_env *env,
		       struct error *err)
{
	struct state *state = memory;
	const struct params *given = params;
	struct sync_env own = *env;

	state->clip = given->clip;
	state->deviation = given->noise_multiplier * given->clip;
	if (state->deviation > 0)
		own.velocity =
			NULL; /* momentum that followed the averages would repeat their noise */
	return service_init(&state->round, &given->round, &own, err);
}

static const float *last_average(const void *memory)
{
	const struct round *round = memory;

	return round->begun != 0 ? round->model : NULL;
}

static struct sync_noise round_noise(const void *params)
{
	const struct params *given = params;

	/* Two clipped updates differ by at most 2 clip. */
	return (struct sync_noise){ .period = given->round.period,
				    .distance = 2 / given->noise_multiplier,
				    .delta = given->delta };
}

static int fedavg_check(const void *params, struct error *err)
{
	const struct params *given = params;

	if (given->clip > 0 && round_is_open(&given->round))
		return error_set(err,
				 "sync.clip: cannot be combined with sync.quorum or "
				 "sync.deadline, whose rounds have no fixed length; remove them");
	if (given->noise_multiplier == 0)
		return round_check(params, err);
	if (given->noise_multiplier < LEAST_NOISE)
		return error_set(err, "sync.noise_multiplier: must be 0, or at least %g",
				 LEAST_NOISE);
	if (given->clip == 0 || given->round.period == 0)
		return error_set(err, "sync.noise_multiplier: the privacy loss also depends on "
				      "sync.clip and sync.period; set both");
	if (given->round.clients > 0)
		return error_set(err,
				 "sync.clients: cannot be combined with sync.noise_multiplier, "
				 "because a sample that all ranks know adds no privacy; set "
				 "sync.clients=0");
	return round_check(params, err);
}

static void fedavg_specialise(const void *params, struct sync_strategy *copy)
{
	const struct params *given = params;

	service_specialise(params, copy);
	if (given->clip == 0)
		return;
	copy->weights = clipped_weights;
	if (given->noise_multiplier == 0)
		return;
	copy->planning.noise = round_noise;
	copy->published = last_average;
}

/* A shorter period would spend more privacy. */
static void fedavg_advise(const void *params, const struct sync_conditions *conditions,
			  struct buf *out)
{
	if (((const struct params *)params)->noise_multiplier == 0)
		round_advise(params, conditions, out);
}

const struct sync_strategy sync_fedavg = {
	.entry = { .name = "fedavg",
		   .summary = "federated averaging: local training, averaged over sampled ranks",
		   .options = options,
		   .params_size = sizeof(struct params) },
	.state_size = sizeof(struct state),
	.arrays = round_arrays,
	.payload = SYNC_PAYLOAD_GROUP_DELTAS,
	SERVICE_STRATEGY,
	.planning = { .advise = fedavg_advise,
		      .check = fedavg_check,
		      .wants_links = round_aggregates,
		      .aggregation = round_aggregation,
		      .pattern = round_pattern },
	.specialise = fedavg_specialise,
	.init = fedavg_init,
	.average = round_begin,
	.weights = round_weights,
	.skips = round_skips,
	.aggregate = round_aggregate,
};
