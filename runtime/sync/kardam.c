/*
 * Asynchronous parameter server with a Byzantine-resilient filter of updates
 * (runtime/sync/server/kardam_filter.h), which each holder applies to its own shard. An update is
 * the change of the weights by the optimizer; the learning rate is on both sides of every
 * comparison. From successive updates g', g, computed at x' and x, a rank reports its own Lipschitz
 * coefficient |g - g'| / |x - x'|. The holder judges |g - last| / |x - x'|, where `last` is the
 * update that it accepted last, from any rank, and x' and x are the values that it sent to this
 * one: so a rank cannot claim a longer distance, and for similar samples both coefficients are
 * similar. With momentum, a rank's updates resemble each other, and those of others look Byzantine.
 * An update that is only too frequent waits for its rank's turn, while the rank continues; its next
 * update replaces it.
 */
#include <math.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/device/cpu.h"
#include "runtime/sync/core/norms.h"
#include "runtime/sync/server/kardam_filter.h"
#include "runtime/sync/server/server.h"

struct params {
	struct server_params server;
	struct kardam_params filter;
};

static const struct opt options[] = {
	SERVER_OPTIONS,
	DAMPENING_OPTIONS(struct server_params, rule.dampening, "exponential"),
	{ "tolerate", OPT_COUNT, offsetof(struct params, filter.f), "0",
	  "Byzantine ranks to tolerate; 0: the maximum, (ranks - 1) / 3", .max = 65534 },
	{ "window", OPT_COUNT, offsetof(struct params, filter.window), "25",
	  "number of Lipschitz coefficients kept per rank", .min = 1, .max = 1e6 },
	{ "warmup", OPT_COUNT, offsetof(struct params, filter.warmup), "0",
	  "initial updates that skip the Lipschitz filter; 0: two per rank", .max = 1e9 },
	{ "hatch", OPT_BOOL, offsetof(struct params, filter.hatch), "no",
	  "avoid stalls by accepting an update after as many consecutive rejections as there are "
	  "ranks" },
	{ 0 }
};

struct state {
	struct server *server;
	struct kardam_filter *filter;
	struct param_shard_judge judge;
	struct server_witness witness;

	/* State of the holder, guarded by sync_lock. */
	size_t count, ranks;
	float *given;	  /* [ranks * count] values last sent to each rank */
	double *distance; /* [ranks] their distance from the previous ones */
	float *last;	  /* [count] the last accepted update */
	bool took;

	/* State of the training thread. */
	size_t total;
	float *from_before, *update_before; /* [total] of the rank's previous step */
	bool stepped;
};

static const struct sync_array arrays[] = {
	{ SYNC_STRUCT(struct state, server, server_arrays) },
	{ SYNC_VECTOR(struct state, from_before) },
	{ SYNC_VECTOR(struct state, update_before) },
	{ 0 },
};

static double kardam_distance(const float *a, const float *b, size_t count)
{
	return sqrt(norms_squared_distance(a, b, count));
}

static void kardam_take(struct state *state, const float *update)
{
	memcpy(state->last, update, state->count * sizeof(*update));
	state->took = true;
}

static enum param_shard_verdict kardam_judge(void *arg, size_t worker, const float *update,
					     double own)
{
	struct state *state = arg;
	struct kardam_update seen = { .worker = worker,
				      .norm = sqrt(cpu_sum_squares(update, state->count)),
				      .growth = NAN,
				      .own = own };

	if (state->took && state->distance[worker] > 0)
		seen.growth = kardam_distance(update, state->last, state->count) /
			      state->distance[worker];
	switch (kardam_filter_judge(state->filter, &seen)) {
	case KARDAM_ACCEPTED: kardam_take(state, update); return PARAM_SHARD_TAKEN;
	case KARDAM_FREQUENT: return PARAM_SHARD_WAITS;
	default: return PARAM_SHARD_REFUSED;
	}
}

static bool takes(void *arg, size_t worker, const float *update)
{
	struct state *state = arg;

	if (!kardam_filter_take_late(state->filter, worker))
		return false;
	kardam_take(state, update);
	return true;
}

static void replied(void *arg, size_t worker, const float *values)
{
	struct state *state = arg;
	float *given = state->given + worker * state->count;

	state->distance[worker] = kardam_distance(values, given, state->count);
	memcpy(given, values, state->count * sizeof(*values));
}

static double kardam_report(void *arg, const float *from, const float *update, size_t offset,
			    size_t count)
{
	struct state *state = arg;
	double distance = kardam_distance(from + offset, state->from_before + offset, count);

	if (!state->stepped || distance == 0)
		return NAN;
	return kardam_distance(update + offset, state->update_before + offset, count) / distance;
}

static void done(void *arg, const float *from, const float *update)
{
	struct state *state = arg;

	memcpy(state->from_before, from, state->total * sizeof(*from));
	memcpy(state->update_before, update, state->total * sizeof(*update));
	state->stepped = true;
}

static int open_filter(struct state *state, struct kardam_params params, struct error *err)
{
	if (state->ranks < 3 * params.f + 1)
		return error_set(err,
				 "sync.tolerate: %zu is too high for %zu ranks; tolerating that "
				 "many Byzantine (faulty) ranks requires at least %zu ranks",
				 params.f, state->ranks, 3 * params.f + 1);
	params.workers = state->ranks;
	if (params.f == 0)
		params.f = (state->ranks - 1) / 3;
	if (params.warmup == 0)
		params.warmup = 2 * state->ranks;
	state->filter = kardam_filter_new(&params);
	return 0;
}

static int kardam_init(void *memory, const void *params, const struct sync_env *env,
		       struct error *err)
{
	struct state *state = memory;
	const struct params *given = params;
	struct server_params server = given->server;

	state->ranks = (size_t)env->world->count;
	state->total = env->count;
	state->judge = (struct param_shard_judge){ state, kardam_judge, takes, replied };
	state->witness = (struct server_witness){ state, kardam_report, done };
	server.rule.judge = &state->judge;
	server.rule.witness = &state->witness;
	if (open_filter(state, given->filter, err) < 0 || server_init(state, &server, env, err) < 0)
		return -1;
	state->count = server_holds(state->server);
	state->given = sync_own(env, xaligned(state->ranks * state->count * sizeof(float)));
	state->distance = sync_own(env, xcalloc(state->ranks, sizeof(*state->distance)));
	state->last = sync_own(env, xaligned(state->count * sizeof(float)));
	return 0;
}

static void kardam_fini(void *memory)
{
	struct state *state = memory;

	server_fini(state);
	kardam_filter_free(state->filter);
}

static void kardam_advise(const void *params, const struct sync_conditions *conditions,
			  struct buf *out)
{
	(void)params;
	if (conditions->uneven_labels)
		buf_addf(out, "on non-IID data, the Byzantine filter rejects updates from honest "
			      "ranks; set sync.strategy=asp or data.shard=iid");
	else if (conditions->adaptive)
		buf_addf(out, "the Byzantine filter slows training with an adaptive optimizer; set "
			      "sync.strategy=robust");
}

/* For every rank, a holder keeps an update and the weights that it gave out. */
static struct sync_memory kardam_memory(const void *params, const struct sync_sizes *sizes)
{
	struct sync_memory memory = server_memory(params, sizes);

	memory.arrays += (2 * (double)sizes->ranks + 1) * server_shard(params, sizes);
	return memory;
}

const struct sync_strategy sync_kardam = {
	.entry = { .name = "kardam",
		   .summary = "asp with a filter that rejects Byzantine updates",
		   .options = options,
		   .params_size = sizeof(struct params) },
	.state_size = sizeof(struct state),
	.arrays = arrays,
	.memory = kardam_memory,
	.planning = { .advise = kardam_advise },
	.init = kardam_init,
	SERVER_STRATEGY,
	.fini = kardam_fini,
};
