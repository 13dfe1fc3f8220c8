/*
 * Streaming rounds. From the step that sends a fragment until the step that merges it, the
 * fragment's range of every array belongs to the background thread. Both steps follow from the
 * options, so timing never changes a result. A checkpoint waits for the background thread, and
 * holds averages that are complete but not yet merged.
 */
#include "runtime/sync/rounds/streaming.h"

#include <assert.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/slice.h"
#include "lib/plan/pattern.h"
#include "lib/system/background.h"
#include "runtime/device/cpu.h"
#include "runtime/exchange/exchange.h"
#include "runtime/exchange/offload.h"
#include "runtime/sync/core/velocity.h"

struct fragment {
	size_t offset, count;
	size_t step; /* of its last average */
	size_t jobs; /* background jobs up to and including that average */
	float part;  /* islands_part for that average */
};

struct stream {
	struct sync_env env;
	struct streaming_rule rule;
	size_t warmup, period, delay, count; /* count: fragments */
	struct fragment *fragments;
	size_t *queue; /* [count] job n averages fragment queue[n % count] */
	size_t jobs;
	struct background *background;
	struct islands islands;
	bool merged; /* the last step ended with a merge */

	/* [count + 1] 1: the fragment awaits its merge; the last one: `model` is valid */
	float *flags;
	/* Each has env.count floats. Ranges that are not in use take no memory. */
	float *model;	 /* result of the outer optimizer, bit-identical on all ranks */
	float *sent;	 /* the weights when they were sent, and then see damp_merge */
	float *mean;	 /* mean difference of `sent` from the previous model */
	float *error;	 /* compression error of this rank; NULL: uncompressed */
	float *velocity; /* of the outer optimizer; NULL: no momentum */
};

static int average_differences(struct stream *stream, const struct fragment *fragment,
			       struct error *err)
{
	size_t begin = fragment->offset, end = begin + fragment->count;
	float *error = stream->error, feedback = (float)stream->rule.feedback;
	float part = fragment->part;
	struct exchange_differences differences = {
		.offset = begin, .count = fragment->count, .x = stream->mean, .error = error
	};

	for (size_t i = begin; i < end; i++) {
		float change = stream->sent[i] - stream->model[i];

		stream->mean[i] = part * (error ? change + feedback * error[i] : change);
	}
	if (exchange_differences(stream->env.exchange, &stream->islands.leaders, fragment->step,
				 &differences, err) < 0)
		return -1;
	if (error)
		cpu_scale(error + begin, part > 0 ? 1 / part : 0, fragment->count);
	return 0;
}

static int tell_island(const struct stream *stream, const struct fragment *fragment, float *block,
		       struct error *err)
{
	return islands_broadcast(&stream->islands, &stream->env, block + fragment->offset,
				 fragment->count, err);
}

/*
 * During the delay, local training removes much of a rank's distance from the mean by itself. A
 * merge that subtracted all of it again would mirror the rank to the other side, and with delay =
 * period this would repeat without decay. The merge therefore corrects only a part, down to half.
 * The mean over the ranks is unchanged, because the rest stays in the weights.
 */
static void damp_merge(struct stream *stream, const struct fragment *fragment)
{
	float rest = 0.5f * (float)stream->delay / (float)stream->period;

	for (size_t i = fragment->offset; i < fragment->offset + fragment->count; i++)
		stream->sent[i] += rest * (stream->model[i] + stream->mean[i] - stream->sent[i]);
	if (stream->error)
		cpu_scale(stream->error + fragment->offset, 1 - rest, fragment->count);
}

static void step_model(struct stream *stream, const struct fragment *fragment)
{
	float lr = (float)stream->rule.lr, momentum = (float)stream->rule.momentum;

	for (size_t i = fragment->offset; i < fragment->offset + fragment->count; i++) {
		float change = stream->mean[i];

		if (stream->velocity) {
			stream->velocity[i] = momentum * stream->velocity[i] + change;
			change += momentum * stream->velocity[i];
		}
		stream->model[i] += lr * change;
	}
}

/* Runs on the background thread. */
static int average_fragment(void *arg, size_t job, struct error *err)
{
	struct stream *stream = arg;
	const struct fragment *fragment = &stream->fragments[stream->queue[job % stream->count]];

	if (stream->islands.own.index == 0 && average_differences(stream, fragment, err) < 0)
		return -1;
	if (tell_island(stream, fragment, stream->mean, err) < 0)
		return -1;
	if (stream->error && stream->rule.keeps_error &&
	    tell_island(stream, fragment, stream->error, err) < 0)
		return -1;
	damp_merge(stream, fragment);
	step_model(stream, fragment);
	if (!stream->env.velocity)
		sync_discard(stream->mean + fragment->offset, fragment->count);
	return 0;
}

/* Returns the fragment that is sent `completed` steps after the warm-up, or stream->count if none
 * is. Fragment f is sent after (f + 1) * period / count steps of each period, rounded down. */
static size_t sent_after(const struct stream *stream, size_t completed)
{
	size_t phase = (completed + stream->period - 1) % stream->period + 1;
	size_t fragments = (phase * stream->count + stream->period - 1) / stream->period;

	return fragments * stream->period / stream->count == phase ? fragments - 1 : stream->count;
}

static size_t merged_after(const struct stream *stream, size_t completed)
{
	return sent_after(stream, completed + stream->period - stream->delay);
}

static int borrow_fragment(const struct stream *stream, const struct fragment *fragment,
			   bool writes, struct error *err)
{
	struct sync_range range = { .offset = fragment->offset,
				    .count = fragment->count,
				    .slots = writes && stream->env.velocity,
				    .writes = writes };

	return sync_borrow(&stream->env, &range, err);
}

static int send_fragment(struct stream *stream, size_t which, size_t step, const float *weight,
			 struct error *err)
{
	struct fragment *fragment;

	if (which == stream->count)
		return 0;
	fragment = &stream->fragments[which];
	fragment->part = (float)islands_part(&stream->islands, &stream->env);
	if (borrow_fragment(stream, fragment, false, err) < 0 ||
	    offload_send(stream->env.exchange, fragment->offset, fragment->count, stream->model,
			 fragment->part, err) < 0)
		return -1;
	memcpy(stream->sent + fragment->offset, weight + fragment->offset,
	       fragment->count * sizeof(*weight));
	stream->flags[which] = 1;
	stream->queue[stream->jobs++ % stream->count] = which;
	fragment->step = step;
	fragment->jobs = stream->jobs;
	background_add(stream->background);
	return 0;
}

/* Quasi-global momentum (runtime/sync/core/velocity.h) for a fragment that was sent at `step`. */
static void follow_mean(const struct stream *stream, const struct fragment *fragment, size_t step)
{
	float rates = (float)velocity_rates(&stream->env, step, stream->period);

	for (size_t i = fragment->offset; i < fragment->offset + fragment->count; i++)
		stream->env.velocity[i] = rates > 0 ? -stream->mean[i] / rates : 0;
}

static void merge_on_host(const struct stream *stream, const struct fragment *fragment, size_t step,
			  float *weight)
{
	for (size_t i = fragment->offset; i < fragment->offset + fragment->count; i++)
		weight[i] = stream->model[i] + (weight[i] - stream->sent[i]);
	if (stream->error && stream->rule.keeps_error)
		cpu_add(weight + fragment->offset, stream->error + fragment->offset,
			fragment->count);
	if (stream->env.velocity)
		follow_mean(stream, fragment, step - stream->delay);
}

/* Has the script add the change to its weights. The merge is the last use of `sent`. */
static int merge_on_device(struct stream *stream, const struct fragment *fragment,
			   struct error *err)
{
	float *change = stream->sent, kept = stream->rule.keeps_error;

	for (size_t i = fragment->offset; i < fragment->offset + fragment->count; i++)
		change[i] = stream->model[i] - stream->sent[i] + kept * stream->error[i];
	return offload_add(stream->env.exchange, fragment->offset, fragment->count, change, err);
}

static int merge_fragment(struct stream *stream, size_t which, size_t step, float *weight,
			  struct error *err)
{
	const struct fragment *fragment;

	if (which == stream->count || stream->flags[which] == 0)
		return 0;
	fragment = &stream->fragments[which];
	if (background_wait(stream->background, fragment->jobs, err) < 0 ||
	    borrow_fragment(stream, fragment, true, err) < 0)
		return -1;
	stream->flags[which] = 0;
	stream->merged = true;
	if (!offload_has_weights(stream->env.exchange))
		merge_on_host(stream, fragment, step, weight);
	else if (merge_on_device(stream, fragment, err) < 0)
		return -1;
	sync_discard(stream->sent + fragment->offset, fragment->count);
	if (stream->error && stream->rule.feedback == 0)
		sync_discard(stream->error + fragment->offset, fragment->count);
	return 0;
}

/* A script's buffers may differ despite equal gradients, so the model is that of one rank. */
static int end_warmup(struct stream *stream, const float *weight, struct error *err)
{
	const struct sync_env *env = &stream->env;
	size_t bytes = env->count * sizeof(*weight);

	if (sync_borrow(env, &(struct sync_range){ .count = env->count }, err) < 0)
		return -1;
	memcpy(stream->model, weight, bytes);
	if (coll_broadcast(env->net, env->world, 0, stream->model, bytes, err) < 0)
		return -1;
	stream->flags[stream->count] = 1;
	return 0;
}

/* With delay = period, a fragment is merged and then sent again in one step. */
static int streaming_weights(void *state, size_t step, float *weight, struct error *err)
{
	struct stream *stream = state;
	size_t completed, sent;

	stream->merged = false;
	if (step < stream->warmup)
		return step + 1 == stream->warmup ? end_warmup(stream, weight, err) : 0;
	if (stream->islands.own.count == 1)
		sync_skip_gradients(&stream->env);
	completed = step + 1 - stream->warmup;
	sent = sent_after(stream, completed);
	if (stream->delay == 0 && send_fragment(stream, sent, step, weight, err) < 0)
		return -1;
	if (merge_fragment(stream, merged_after(stream, completed), step, weight, err) < 0)
		return -1;
	if (stream->delay > 0 && send_fragment(stream, sent, step, weight, err) < 0)
		return -1;
	sync_overlapped(stream->env.sync, background_overlapped(stream->background));
	return 0;
}

static void cut_fragments(struct stream *stream)
{
	size_t offset = 0;

	for (size_t i = 0; i < stream->count; i++) {
		size_t count, start = slice_start(stream->env.count, stream->count, i, &count);
		size_t end = exchange_boundary(stream->env.exchange, start + count);

		stream->fragments[i] = (struct fragment){ .offset = offset, .count = end - offset };
		offset = end;
	}
}

/* A residual would take memory on a GPU that encodes. In an island, a script also shares its
 * gradient, and both together exceed the memory that --auto allows for. */
static bool avoids_residual(const struct stream *stream)
{
	const struct sync_env *env = &stream->env;

	return offload_encodes(env->exchange) ||
	       (env->switches && offload_has_weights(env->exchange) &&
		stream->islands.own.count > 1 && stream->rule.feedback == 1);
}

/* All ranks start from the same weights, so the first difference is already small. */
static int streaming_begin(void *state, size_t step, const float *weight, struct error *err)
{
	struct stream *stream = state;

	(void)err;
	if (step < stream->warmup) { /* a resumed run may have returned to it from a round */
		memset(stream->flags, 0, (stream->count + 1) * sizeof(*stream->flags));
		return 0;
	}
	for (size_t i = 0; i < stream->count && stream->jobs == 0; i++)
		if (stream->flags[i] == 0) /* a checkpoint restores unused ranges too */
			sync_discard(stream->sent + stream->fragments[i].offset,
				     stream->fragments[i].count);
	if (stream->flags[stream->count] != 0)
		return 0;
	memcpy(stream->model, weight, stream->env.count * sizeof(*weight));
	cut_fragments(stream); /* sync_offload may have changed the boundaries since init */
	if (avoids_residual(stream)) {
		stream->rule.feedback = 0;
		stream->rule.keeps_error = true;
	}
	stream->flags[stream->count] = 1;
	return 0;
}

static int streaming_gradients(void *state, size_t step, const struct buckets *batch,
			       struct error *err)
{
	const struct stream *stream = state;
	struct islands world = { .own = *stream->env.world };

	return islands_average(step < stream->warmup ? &world : &stream->islands, &stream->env,
			       batch, err);
}

static bool streaming_skips(const void *state, size_t step)
{
	const struct stream *stream = state;

	if (step < stream->warmup)
		return step + 1 < stream->warmup;
	return sent_after(stream, step + 1 - stream->warmup) == stream->count &&
	       merged_after(stream, step + 1 - stream->warmup) == stream->count;
}

static void streaming_report(void *state, struct drift *drift)
{
	const struct stream *stream = state;

	if (stream->merged)
		drift->participants = stream->env.world->count;
}

static int streaming_drain(void *state, struct error *err)
{
	struct stream *stream = state;

	return background_wait(stream->background, stream->jobs, err);
}

/* Waits for the background thread, which writes to the arrays that follow. */
static size_t list_pending(void *state, struct state_array *arrays)
{
	struct stream *stream = state;
	struct error ignored; /* a checkpoint begins with sync_mean, which reports it */

	streaming_drain(stream, &ignored);
	arrays[0] = (struct state_array){ "pending", stream->flags, stream->count + 1 };
	return 1;
}

/* Lists the inputs of the merges that are still due. */
static size_t list_unmerged(void *state, struct state_array *arrays)
{
	struct stream *stream = state;

	if (stream->delay == 0)
		return 0;
	arrays[0] = (struct state_array){ "sent", stream->sent, stream->env.count };
	arrays[1] = (struct state_array){ "mean", stream->mean, stream->env.count };
	return stream->env.velocity ? 2 : 1;
}

/* `model` is not shared, because it is ahead of the weights until a fragment is merged. */
static const struct sync_array streaming_arrays[] = {
	{ .list = list_pending },
	{ "model", SYNC_VECTOR(struct stream, model) },
	{ SYNC_VECTOR(struct stream, sent) },
	{ SYNC_VECTOR(struct stream, mean) },
	{ .list = list_unmerged },
	{ "debt", SYNC_VECTOR(struct stream, error), .is_needed = sync_is_lossy },
	{ 0 },
};

const struct sync_array streaming_momentum_arrays[] = {
	{ .table = streaming_arrays },
	{ "velocity", SYNC_VECTOR(struct stream, velocity), .shared = true },
	{ 0 },
};

static void streaming_fini(void *state)
{
	struct stream *stream = state;

	background_free(stream->background);
	if (stream->background)
		exchange_set_background(stream->env.exchange, false);
	partition_release(&stream->islands.partition);
}

static int check_delay(size_t delay, size_t period, struct error *err)
{
	if (delay <= period)
		return 0;
	return error_set(
		err,
		"sync.delay: %zu exceeds sync.period (%zu); lower the delay or raise the period",
		delay, period);
}

/* The default period is shorter for separate shards, which streaming_init checks. */
int streaming_check(const void *params, struct error *err)
{
	const struct streaming_params *given = params;

	return check_delay(given->delay, round_period(&given->round, &(struct sync_env){ 0 }), err);
}

bool streaming_wants_groups(const void *params)
{
	return ((const struct streaming_params *)params)->islands == ISLANDS_PLANNED;
}

static bool sums_gradients(const struct streaming_params *params)
{
	return params->islands != ISLANDS_NONE || params->warmup > 0;
}

int streaming_init(void *state, const struct streaming_params *params,
		   const struct streaming_rule *rule, const struct sync_env *env, struct error *err)
{
	struct stream *stream = state;

	assert(stream->velocity || !(rule->momentum > 0)); /* see streaming_momentum_arrays */
	stream->env = *env;
	stream->rule = *rule;
	stream->period = round_period(&params->round, env);
	stream->delay = params->delay;
	stream->warmup = params->warmup;
	if (check_delay(stream->delay, stream->period, err) < 0)
		return -1;
	stream->count = numbers_min(numbers_min(params->fragments, stream->period), env->count);
	stream->fragments = sync_own(env, xcalloc(stream->count, sizeof(*stream->fragments)));
	cut_fragments(stream);
	stream->queue = sync_own(env, xcalloc(stream->count, sizeof(*stream->queue)));
	stream->flags = sync_own(env, xcalloc(stream->count + 1, sizeof(*stream->flags)));
	stream->islands = islands_new((enum islands_kind)params->islands, env);
	if (stream->islands.own.count == 1 && stream->warmup == 0)
		sync_skip_gradients(env);
	/* An island's ranks must merge alike. An error that decays cannot stay in the weights. */
	if (stream->warmup == 0)
		sync_allow_offload(env, !sums_gradients(params) &&
						(rule->keeps_error || rule->feedback == 1));
	stream->background = background_new(average_fragment, stream, err);
	if (!stream->background)
		return -1;
	exchange_set_background(env->exchange, true);
	return 0;
}

bool streaming_is_wanted(const struct streaming_params *params)
{
	return params->fragments > 1 || params->delay > 0 || sums_gradients(params);
}

void streaming_specialise(const void *params, struct sync_strategy *strategy)
{
	if (sums_gradients(params))
		strategy->gradients = streaming_gradients;
	strategy->state_size = sizeof(struct stream);
	strategy->arrays = streaming_arrays;
	strategy->borrows = true;
	strategy->memory = NULL;
	strategy->average = streaming_begin;
	strategy->weights = streaming_weights;
	strategy->skips = streaming_skips;
	strategy->report = streaming_report;
	strategy->drain = streaming_drain;
	strategy->fini = streaming_fini;
}

void streaming_pattern(const void *params, const struct sync_env *env, struct pattern *out)
{
	const struct streaming_params *given = params;
	const struct partition *planned = islands_planned((enum islands_kind)given->islands, env);

	if (planned)
		pattern_add_groups(out, 1, planned);
	else if (given->islands != ISLANDS_NONE)
		pattern_add_text(out, 1, "the ranks of each host");
	round_pattern(params, env, out);
}
