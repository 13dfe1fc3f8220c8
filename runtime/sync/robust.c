/*
 * Bulk synchronous parallel with Byzantine-robust aggregation: each step replaces the sum of all
 * gradients by a robust aggregate. Each rank receives its slice of all ranks' gradients, aggregates
 * it, and sends the result to all.
 */
#include "runtime/sync/core/strategy.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/slice.h"
#include "runtime/coll/coll_round.h"
#include "runtime/exchange/overflow.h"
#include "runtime/sync/aggregate.h"
#include "runtime/transport/transport.h"

struct params {
	int rule; /* enum aggregate_rule */
	size_t tolerate;
};

static const struct opt options[] = { { "rule", OPT_CHOICE, offsetof(struct params, rule),
					"trimmed_mean", "aggregation rule",
					.choices = aggregate_rules },
				      { "tolerate", OPT_COUNT, offsetof(struct params, tolerate),
					"1", "Byzantine ranks to tolerate", .max = 1e6 },
				      { 0 } };

struct state {
	struct sync_env env;
	struct aggregate *aggregate;
	struct coll_round *round;
	const float **rows; /* [world] this rank's slice of each rank's gradient */
	size_t *in, *out;   /* [world] bytes */
	float *distance;    /* [world * world] */
};

/* The default tolerates one Byzantine rank where there are enough ranks; too few ranks never end a
 * run. */
static size_t tolerated(const struct params *given, size_t ranks)
{
	bool can = ranks >= aggregate_needs((enum aggregate_rule)given->rule, given->tolerate);

	return given->tolerate == 1 && !can ? 0 : given->tolerate;
}

static int robust_init(void *memory, const void *params, const struct sync_env *env,
		       struct error *err)
{
	struct state *state = memory;
	const struct params *given = params;
	size_t n = (size_t)env->world->count;

	state->env = *env;
	state->aggregate =
		aggregate_new((enum aggregate_rule)given->rule, n, tolerated(given, n), err);
	if (!state->aggregate)
		return error_prefix(err, "sync.tolerate");
	state->round = coll_round_new((int)n);
	state->rows = sync_own(env, xcalloc(n, sizeof(*state->rows)));
	state->in = sync_own(env, xcalloc(n, sizeof(*state->in)));
	state->out = sync_own(env, xcalloc(n, sizeof(*state->out)));
	state->distance = sync_own(env, xcalloc(n * n, sizeof(*state->distance)));
	return 0;
}

static size_t slice_of(const struct state *state, int member, size_t count, size_t *length)
{
	return slice_start(count, (size_t)state->env.world->count, (size_t)member, length);
}

static void robust_scatter(struct state *state, const float *grad, size_t count)
{
	const struct group *world = state->env.world;
	size_t length;

	slice_of(state, world->index, count, &length);
	for (int i = 0; i < world->count; i++) {
		state->in[i] = length * sizeof(*grad);
		slice_of(state, i, count, &state->out[i]);
		state->out[i] *= sizeof(*grad);
	}
	coll_round_begin(state->round, state->env.net, world, COLL_EACH_ITS_OWN, 0, state->in,
			 state->out);
	for (int distance = 1; distance < world->count; distance++) {
		int to = (world->index + distance) % world->count;
		size_t start = slice_of(state, to, count, &length);

		if (length == 0)
			continue;
		memcpy(coll_round_buffer(state->round, to), grad + start, length * sizeof(*grad));
		coll_round_send(state->round, to, length * sizeof(*grad));
	}
}

/* rows[] become all ranks' values of this rank's slice, grad[start .. start + count). */
static int robust_gather(struct state *state, const float *slice, size_t count, struct error *err)
{
	const struct group *world = state->env.world;

	for (int i = 0; i < world->count; i++) {
		const unsigned char *message = NULL;
		size_t length = count * sizeof(*slice);

		if (i != world->index && count > 0) {
			message = coll_round_take(state->round, i, &length, err);
			if (!message)
				return -1;
		}
		if (length != count * sizeof(*slice))
			return error_peer(err,
					  "rank %d sent %zu bytes of gradients, expected %zu "
					  "(protocol error)",
					  world->ranks[i], length, count * sizeof(*slice));
		state->rows[i] = message ? (const float *)(const void *)message : slice;
	}
	return 0;
}

/* All ranks sum the same distances, and so choose the same rows. */
static int robust_choose(struct state *state, size_t count, struct error *err)
{
	const struct sync_env *env = &state->env;
	size_t n = (size_t)env->world->count;

	if (!aggregate_chooses(state->aggregate))
		return 0;
	aggregate_distances(state->aggregate, state->rows, count, state->distance);
	if (coll_allreduce(env->net, env->world, COLL_AUTO, state->distance, n * n, err) < 0 ||
	    (env->sum_parts && env->sum_parts(env->parts_arg, state->distance, n * n, err) < 0))
		return -1;
	return aggregate_choose(state->aggregate, state->distance, err);
}

static int robust_mix(struct state *state, float *grad, size_t count, struct error *err)
{
	const struct group *world = state->env.world;
	size_t length;
	float *slice = grad + slice_of(state, world->index, count, &length);

	robust_scatter(state, grad, count);
	if (robust_gather(state, slice, length, err) < 0 || robust_choose(state, length, err) < 0)
		return -1;
	aggregate_mix(state->aggregate, state->rows, length, slice);
	if (coll_round_end(state->round, err) < 0)
		return -1;
	return coll_allgather(state->env.net, world, grad, count, err);
}

/* Rules that choose among gradients need them whole, and so wait for the last batch. The other
 * rules treat each coordinate alone. */
static int robust_gradients(void *memory, size_t step, const struct buckets *batch,
			    struct error *err)
{
	struct state *state = memory;
	size_t start = buckets_start(batch), count = buckets_end(batch) - start;

	(void)step;
	overflow_share(state->env.exchange, state->env.world, batch);
	if (aggregate_chooses(state->aggregate)) {
		if (start > 0)
			return 0;
		count = state->env.count;
	}
	if (robust_mix(state, batch->block + start, count, err) == 0)
		return 0;
	net_revoke(state->env.net, err->text);
	coll_round_abandon(state->round);
	return -1;
}

static void robust_fini(void *memory)
{
	struct state *state = memory;

	aggregate_free(state->aggregate);
	coll_round_free(state->round);
}

static void robust_advise(const void *params, const struct sync_conditions *conditions,
			  struct buf *out)
{
	const struct params *given = params;
	enum aggregate_rule rule = (enum aggregate_rule)given->rule;

	if (tolerated(given, conditions->ranks) < given->tolerate)
		buf_addf(out,
			 "too few ranks (%zu) to detect Byzantine gradients; sync.rule=%s needs at "
			 "least %zu",
			 conditions->ranks, aggregate_rules[rule],
			 aggregate_needs(rule, given->tolerate));
	else if (conditions->uneven_labels && (given->tolerate || rule != AGGREGATE_TRIMMED_MEAN))
		buf_addf(
			out,
			"on non-IID data, honest ranks with rare classes are treated as Byzantine; "
			"set sync.tolerate=0 with sync.rule=trimmed_mean, or data.shard=iid");
}

/* Rules that choose send and receive the other ranks' slices of the whole gradient at once. */
static struct sync_memory robust_memory(const void *params, const struct sync_sizes *sizes)
{
	const struct params *given = params;
	double others = 1 - 1 / (double)sizes->ranks;

	return (struct sync_memory){
		.arrays = aggregate_rule_chooses((enum aggregate_rule)given->rule) ? 2 * others : 0
	};
}

const struct sync_strategy sync_robust = {
	.entry = { .name = "robust",
		   .summary = "bsp with Byzantine-robust aggregation",
		   .options = options,
		   .params_size = sizeof(struct params) },
	.state_size = sizeof(struct state),
	.payload = SYNC_PAYLOAD_RAW_GRADIENTS,
	.replicated = true,
	.own_samples = true,
	.memory = robust_memory,
	.planning = { .advise = robust_advise },
	.init = robust_init,
	.gradients = robust_gradients,
	.fini = robust_fini,
};
