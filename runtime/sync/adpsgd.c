/*
 * Asynchronous decentralised parallel SGD: after each step, a rank averages its weights with those
 * of a random peer. Lian, Zhang, Zhang and Liu, "Asynchronous decentralized parallel stochastic
 * gradient descent", ICML 2018. Ranks at even places are active: they send requests. Ranks at odd
 * places are passive: while they compute, their progress threads reply with the weights published
 * last and move these; the rank applies that movement at its next step. So no two ranks wait for
 * each other. A passive rank without a request in `alone` steps waits for one, so that it does not
 * drift away if averages take longer than steps.
 */
#include "runtime/sync/core/strategy.h"

#include <stddef.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/device/cpu.h"
#include "runtime/device/rng.h"
#include "runtime/sync/core/norms.h"

struct params {
	size_t alone;
};

static const struct opt options[] = {
	{ "alone", OPT_COUNT, offsetof(struct params, alone), "4",
	  "maximum steps that a rank may take while waiting for a peer to average weights with it",
	  .min = 1, .max = 1e9 },
	{ 0 }
};

/* Message tags. A reply is empty while no weights are published. */
enum { REQUEST, REPLY };

/* States of an active rank: computing, waiting for a reply, averaged. */
enum stage { COMPUTING, WAITING, AVERAGED };

struct state {
	struct sync_env env;
	bool active;
	size_t most_alone; /* steps */

	/* Guarded by sync_lock. */
	enum stage stage;
	bool replied, alone;
	uint64_t requests; /* varies the partner if a script's rank repeats a step's average */
	float *other;	   /* [count] the peer's weights: from a reply, or from a request */
	float *published; /* [count] published weights of a passive rank, moved by averages since */
	float *moved;	  /* [count] movement by averages */
	bool is_published;
	size_t steps_alone;
	size_t averages, last_averages; /* averages since the last step, and in the one before */
	double consensus;
};

static const struct sync_array arrays[] = {
	{ SYNC_VECTOR(struct state, other) },
	{ 0 },
};

static int adpsgd_init(void *memory, const void *params, const struct sync_env *env,
		       struct error *err)
{
	struct state *state = memory;
	size_t bytes = env->count * sizeof(float);

	(void)err;
	state->most_alone = ((const struct params *)params)->alone;
	state->env = *env;
	state->active = env->world->index % 2 == 0;
	if (state->active)
		return 0;
	state->published = sync_own(env, xaligned(bytes));
	state->moved = sync_own(env, xaligned(bytes));
	return 0;
}

/* Half of other - weight, by which `weight` moves to the mean. Replaces `other`. */
static void halve(float *other, const float *weight, size_t count)
{
	cpu_axpy(other, -1, weight, count);
	cpu_scale(other, 0.5f, count);
}

/* On a passive rank: the published weights and the peer's both move to their mean. */
static void adpsgd_reply(struct state *state, int peer, const void *bytes)
{
	size_t count = state->env.count, length = state->is_published ? count * sizeof(float) : 0;
	struct error err;

	if (sync_send_payload(state->env.sync, peer, REPLY, state->published, length, &err) < 0)
		sync_fail(state->env.sync, &err);
	if (!state->is_published)
		return;
	memcpy(state->other, bytes, length);
	halve(state->other, state->published, count);
	cpu_add(state->published, state->other, count);
	cpu_add(state->moved, state->other, count);
	state->averages++;
}

static void adpsgd_serve(void *memory, int peer, uint64_t tag, const void *bytes, size_t length)
{
	struct state *state = memory;
	size_t whole = state->env.count * sizeof(float);

	if (tag == REQUEST && length == whole && !state->active) {
		adpsgd_reply(state, peer, bytes);
	} else if (tag == REPLY && (length == whole || length == 0) && state->stage == WAITING) {
		memcpy(state->other, bytes, length);
		state->replied = true;
		state->alone = length == 0;
	} else {
		sync_reject(state->env.sync, peer, "averaging weights");
	}
}

/* Applies to a passive rank's weights what averages did to the published ones, and publishes. */
static void publish(struct state *state, float *weight)
{
	size_t count = state->env.count;

	if (state->averages > 0)
		state->consensus = norms_ratio(state->moved, weight, count);
	cpu_add(weight, state->moved, count);
	memset(state->moved, 0, count * sizeof(*weight));
	memcpy(state->published, weight, count * sizeof(*weight));
	state->is_published = true;
	state->steps_alone = state->averages > 0 ? 0 : state->steps_alone + 1;
	state->last_averages = state->averages;
	state->averages = 0;
}

static int adpsgd_weights(void *memory, size_t step, float *weight, struct error *err)
{
	struct state *state = memory;

	(void)step;
	(void)err;
	sync_lock(state->env.sync);
	if (!state->active)
		publish(state, weight);
	sync_unlock(state->env.sync);
	return 0;
}

/* Sends a request to a random passive rank. */
static int adpsgd_request(struct state *state, size_t step, const float *weight, struct error *err)
{
	const struct group *world = state->env.world;
	struct rng rng = rng_make(state->env.seed, RNG_GRAPH, (uint64_t)world->index, step);
	uint64_t drawn = rng_below(&rng, state->requests++, (uint64_t)(world->count / 2));

	state->stage = WAITING;
	state->replied = false;
	return sync_send_payload(state->env.sync, world->ranks[2 * drawn + 1], REQUEST, weight,
				 state->env.count * sizeof(*weight), err);
}

static void take_reply(struct state *state, float *weight)
{
	size_t count = state->env.count;

	state->stage = AVERAGED;
	state->last_averages = !state->alone;
	if (state->alone)
		return;
	halve(state->other, weight, count);
	cpu_add(weight, state->other, count);
	state->consensus = norms_ratio(state->other, weight, count);
}

static int may_step(void *memory, size_t step, float *weight, struct error *err)
{
	struct state *state = memory;

	if (state->env.world->count == 1)
		return 1;
	if (!state->active)
		return state->averages > 0 || state->steps_alone < state->most_alone;
	if (state->stage == COMPUTING && adpsgd_request(state, step, weight, err) < 0)
		return -1;
	if (state->stage == WAITING && state->replied)
		take_reply(state, weight);
	if (state->stage != AVERAGED)
		return 0;
	state->stage = COMPUTING;
	return 1;
}

/* At a cut, each active rank that sent a request has the reply. */
static int adpsgd_settle(void *memory, float *weight, struct error *err)
{
	struct state *state = memory;

	(void)err;
	if (!state->active)
		publish(state, weight);
	else if (state->stage == WAITING && state->replied)
		take_reply(state, weight);
	return 0;
}

static void adpsgd_report(void *memory, struct drift *drift)
{
	struct state *state = memory;

	if (state->last_averages > 0) {
		drift->participants = 2;
		drift->consensus = state->consensus;
	}
	drift->staleness = state->active ? 0 : (double)state->last_averages;
	drift->staleness_most = drift->staleness;
}

static const struct sync_async async = { .may_step = may_step,
					 .settle = adpsgd_settle,
					 .needs_partners = true };

/* A passive rank has `published` and `moved`, and holds a request and its reply for each active
 * rank that it serves. */
static struct sync_memory adpsgd_memory(const void *params, const struct sync_sizes *sizes)
{
	(void)params;
	if (sizes->ranks == 1)
		return (struct sync_memory){ 0 };
	return (struct sync_memory){ .arrays = 2, .messages = sizes->ranks == 2 ? 2 : 3 };
}

const struct sync_strategy sync_adpsgd = {
	.entry = { .name = "adpsgd",
		   .summary = "asynchronous gossip: random pairs of ranks average their weights",
		   .options = options,
		   .params_size = sizeof(struct params) },
	.state_size = sizeof(struct state),
	.arrays = arrays,
	.payload = SYNC_PAYLOAD_RAW_WEIGHTS,
	.own_samples = true,
	.async = &async,
	.follows = true,
	.memory = adpsgd_memory,
	.init = adpsgd_init,
	.weights = adpsgd_weights,
	.report = adpsgd_report,
	.serve = adpsgd_serve,
};
