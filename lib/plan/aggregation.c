/* Predicts the time and memory of candidate aggregations, and chooses one. */
#include "lib/plan/aggregation.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/links/flow.h"
#include "lib/links/links.h"
#include "lib/links/segment_index.h"
#include "lib/plan/cost.h"
#include "lib/plan/cost_stage.h"
#include "lib/plan/cost_work.h"
#include "lib/plan/plan.h"
#include "lib/plan/plan_layout.h"

const char *const aggregation_modes[] = { "allreduce", "auto", "single", "tree", "shards", NULL };

enum { SHARDS_MAX = 64, NAMES_SHOWN = 4 };

static const double WORTH = 1.15;	/* required advantage over a simpler candidate */
static const double COPY_S = 0.5e-9;	/* a rank's work to send or receive a byte */
static const double CHUNK_MESSAGES = 4; /* request, update, model, acknowledgement */
static const double WINDOW_TRIPS = 2;	/* round trips of data that a window should hold */
static const double WINDOWS = 3;	/* of updates, and in flight in each direction */

struct search {
	const struct aggregation_env *env;
	struct flow_net *net;
	struct aggregation *best; /* its mode is auto until a candidate fits */
	struct aggregation trial;
	double least_memory;
};

/* The edges of a candidate, each of which carries one slice in both directions. */
struct edges {
	struct flow_hop *hops;
	size_t count;
	double *degree, *children; /* [world] */
	double path_s;		   /* longest latency from a rank to an aggregator */
	double edge_s;		   /* longest latency of an edge */
	int depth;		   /* most edges from a rank to an aggregator */
};

static double latency_between(const struct aggregation_env *env, int from, int to)
{
	struct cost_env cost = { .links = env->links };

	return env->links ? cost_latency(&cost, env->host_of[from], env->host_of[to])
			  : COST_REFERENCE_ALPHA_S;
}

static int parent_in(const struct aggregation *plan, int shard, int rank)
{
	return plan->parent[rank] < 0 ? plan->order[shard] : plan->parent[rank];
}

static void add_edge(struct edges *edges, const struct search *search, int shard, int rank)
{
	const struct aggregation_env *env = search->env;
	const struct aggregation *plan = &search->trial;
	int parent = parent_in(plan, shard, rank), depth = 0;
	double path_s = 0;

	edges->degree[rank]++;
	edges->degree[parent]++;
	edges->children[parent]++;
	for (int at = rank; at != plan->order[shard]; at = parent_in(plan, shard, at), depth++)
		path_s += latency_between(env, at, parent_in(plan, shard, at));
	edges->depth = depth > edges->depth ? depth : edges->depth;
	edges->path_s = fmax(edges->path_s, path_s);
	edges->edge_s = fmax(edges->edge_s, latency_between(env, rank, parent));
	if (!env->links)
		return;
	edges->hops[edges->count++] = (struct flow_hop){ env->host_of[rank], env->host_of[parent] };
	edges->hops[edges->count++] = (struct flow_hop){ env->host_of[parent], env->host_of[rank] };
}

/* Returns the window for an aggregator that receives `in_flight` bytes during a round trip. */
static double window_for(const struct aggregation_env *env, double slice, double in_flight)
{
	double window = fmin(WINDOW_TRIPS * in_flight, AGGREGATION_WINDOW_MAX);

	if (env->memory > 0)
		window = fmin(window, floor((env->memory - ceil(slice)) / WINDOWS));
	return fmax(window, AGGREGATION_WINDOW_MIN);
}

/* Returns the time to fill the pipeline, as a fraction of the transfer time. A chunk is forwarded
 * only when it is complete, but links that serve several shards are busy in the meantime. */
static double pipeline_fill(const struct aggregation *plan, int depth, double chunks)
{
	if (plan->world == 1)
		return 0;
	return (2 * depth - 1) / chunks * (plan->world - plan->shards) /
	       (plan->world + plan->shards - 2);
}

/* Chunks are pipelined, so a round takes as long as the busiest link, rank or window needs, plus
 * the latency of a request and of the way up and down. Assumes that all ranks are clients. Also
 * sets the window of the trial. */
static double predict_round(struct search *search)
{
	struct aggregation *plan = &search->trial;
	size_t world = (size_t)plan->world;
	struct edges edges = { .hops = xcalloc(2 * world * (size_t)plan->shards,
					       sizeof(*edges.hops)),
			       .degree = xcalloc(world, sizeof(double)),
			       .children = xcalloc(world, sizeof(double)) };
	double slice = search->env->bytes / plan->shards, busiest_s = 0, finish;
	double chunks = fmax(ceil(slice / AGGREGATION_CHUNK), 1), received = 0, trip_s;
	double edge_work_s =
		slice * (2 * COPY_S + COST_ADD_S) + chunks * CHUNK_MESSAGES * COST_MESSAGE_S;

	for (int shard = 0; shard < plan->shards; shard++)
		for (int rank = 0; rank < plan->world; rank++)
			if (rank != plan->order[shard])
				add_edge(&edges, search, shard, rank);
	if (edges.count > 0)
		busiest_s = flow_finish(search->net,
					&(struct flow){ edges.hops, edges.count, slice, INFINITY },
					1, &finish);
	for (size_t rank = 0; rank < world; rank++) {
		received = fmax(received, edges.children[rank] * slice);
		busiest_s = fmax(busiest_s, edges.degree[rank] * edge_work_s);
	}
	trip_s = 2 * edges.edge_s;
	plan->window =
		window_for(search->env, slice, world > 1 ? received / busiest_s * trip_s : 0);
	busiest_s *= 1 + pipeline_fill(plan, edges.depth, chunks);
	busiest_s = fmax(busiest_s, (received / plan->window - 1) * trip_s);
	free(edges.hops);
	free(edges.degree);
	free(edges.children);
	return busiest_s + edges.edge_s + 2 * edges.path_s;
}

static double aggregator_memory(const struct aggregation_env *env, int shards, double window)
{
	double slice = ceil(env->bytes / shards);

	return slice + WINDOWS * fmin(window, slice * (env->world - 1));
}

static void consider(struct search *search, enum aggregation_mode mode, int shards)
{
	const struct aggregation_env *env = search->env;
	struct aggregation *best = search->best;
	double memory = aggregator_memory(env, shards, AGGREGATION_WINDOW_MIN), seconds;

	if (env->mode != AGGREGATION_AUTO && env->mode != mode)
		return;
	search->trial.shards = shards;
	search->least_memory = fmin(search->least_memory, memory);
	seconds = env->memory > 0 && memory > env->memory ? INFINITY : predict_round(search);
	if (!(seconds * WORTH < best->seconds)) {
		if (mode != best->mode)
			best->seconds_of[mode] = fmin(best->seconds_of[mode], seconds);
		return;
	}
	best->mode = mode;
	best->shards = shards;
	best->seconds_of[mode] = best->seconds = seconds;
	best->window = search->trial.window;
	best->memory = aggregator_memory(env, shards, best->window);
	memcpy(best->parent, search->trial.parent, (size_t)env->world * sizeof(int));
}

/* Ranks choose the algorithm themselves, unless the recipe asks the plan for a better one. */
static double predict_allreduce(const struct search *search)
{
	const struct aggregation_env *env = search->env;
	struct cost_env cost = { .links = env->links,
				 .net = search->net,
				 .host_of = env->host_of,
				 .world = env->world,
				 .bytes = env->bytes,
				 .brief = true };
	SCOPED(partition_release) struct partition all = partition_flat(env->world, NULL);
	double seconds;

	cost.measured = cost_measure(&cost, &all);
	seconds = cost_auto(&cost, &all).seconds;
	return env->plan && env->plan->schedule.phases ? fmin(seconds, env->plan->comm_s) : seconds;
}

/* The best connected rank of each rack collects its updates; of each host, if hosts have several.
 */
static void consider_racks(struct search *search)
{
	const struct aggregation_env *env = search->env;
	const struct segment_index *index = flow_net_index(search->net);
	SCOPED_FREE double *rates = segment_index_rates(index);
	SCOPED_FREE int *island_of = xcalloc((size_t)env->world, sizeof(*island_of));
	struct plan_layout layout = plan_layout_new(index, rates, env->host_of, env->world);
	const int *order = search->trial.order;

	plan_layout_label(2 * layout.host.groups <= env->world ? &layout.host : &layout.rack,
			  island_of);
	for (int i = 0; i < env->world && layout.racks > 0; i++) {
		int first = 0;

		while (island_of[order[first]] != island_of[order[i]])
			first++;
		search->trial.parent[order[i]] = first == i ? -1 : order[first];
	}
	if (layout.racks > 0 && layout.racks < env->world)
		consider(search, AGGREGATION_TREE, 1);
	plan_layout_release(&layout);
}

/* Simpler candidates come first: an allreduce, then fewer aggregators and shallower trees. */
static void consider_all(struct search *search)
{
	const struct aggregation_env *env = search->env;
	int *parent = search->trial.parent, world = env->world, widest = 2;
	int most = (int)fmax(fmin(fmin(world, SHARDS_MAX), env->bytes / sizeof(float)), 1);
	const int *order = search->trial.order;

	if (env->mode == AGGREGATION_AUTO && !env->open) {
		/* Without links its time is NAN, which no other candidate beats. */
		search->best->mode = AGGREGATION_ALLREDUCE;
		search->best->seconds = env->links ? predict_allreduce(search) : NAN;
		search->best->seconds_of[AGGREGATION_ALLREDUCE] = search->best->seconds;
	}
	memset(parent, -1, (size_t)world * sizeof(*parent));
	consider(search, AGGREGATION_SINGLE, 1);
	if (env->links)
		consider_racks(search);
	while (widest * widest < world)
		widest *= 2;
	for (int fanout = widest; fanout >= 2; fanout /= 2) {
		for (int i = 1; i < world; i++)
			parent[order[i]] = order[(i - 1) / fanout];
		if (fanout < world - 1 || fanout == 2)
			consider(search, AGGREGATION_TREE, 1);
	}
	memset(parent, -1, (size_t)world * sizeof(*parent));
	for (int shards = 2; shards < most; shards *= 2)
		consider(search, AGGREGATION_SHARDS, shards);
	consider(search, AGGREGATION_SHARDS, most);
}

struct ranked {
	int rank, slot; /* slot: earlier ranks on the same host */
	double seconds; /* as the single aggregator */
};

static int by_connection(const void *left, const void *right)
{
	const struct ranked *a = left, *b = right;

	if (a->slot != b->slot)
		return a->slot - b->slot;
	if (a->seconds != b->seconds)
		return a->seconds < b->seconds ? -1 : 1;
	return a->rank - b->rank;
}

/* A host's second rank comes after the first rank of every host, since both share its link. */
static void order_ranks(struct search *search)
{
	const struct aggregation_env *env = search->env;
	SCOPED_FREE struct ranked *ranked = xcalloc((size_t)env->world, sizeof(*ranked));

	search->trial.shards = 1;
	memset(search->trial.parent, -1, (size_t)env->world * sizeof(int));
	for (int rank = 0; rank < env->world; rank++) {
		search->trial.order[0] = ranked[rank].rank = rank;
		if (!env->links)
			continue;
		ranked[rank].seconds = (float)predict_round(search); /* ignores rounding errors */
		for (int before = 0; before < rank; before++)
			ranked[rank].slot += env->host_of[before] == env->host_of[rank];
	}
	qsort(ranked, (size_t)env->world, sizeof(*ranked), by_connection);
	for (int i = 0; i < env->world; i++)
		search->trial.order[i] = ranked[i].rank;
}

int aggregation_choose(struct aggregation *out, const struct aggregation_env *env,
		       struct error *err)
{
	struct search search = { .env = env, .best = out, .least_memory = INFINITY };

	*out = (struct aggregation){ .mode = AGGREGATION_AUTO,
				     .world = env->world,
				     .order = xcalloc((size_t)env->world, sizeof(int)),
				     .parent = xcalloc((size_t)env->world, sizeof(int)),
				     .seconds = INFINITY };
	memset(out->parent, -1, (size_t)env->world * sizeof(int));
	for (int mode = 0; mode < AGGREGATION_MODES; mode++)
		out->seconds_of[mode] = NAN;
	search.trial = *out;
	search.trial.parent = xcalloc((size_t)env->world, sizeof(int));
	search.net = env->links ? flow_net_new(env->links) : NULL;
	order_ranks(&search);
	consider_all(&search);
	flow_net_free(search.net);
	free(search.trial.parent);
	if (out->mode != AGGREGATION_AUTO)
		return 0;
	aggregation_release(out);
	return error_set(err,
			 "sync.aggregator_memory: %s is less than the %s that an aggregator needs "
			 "with %d ranks; raise it%s",
			 units_show_bytes(env->memory).text,
			 units_show_bytes(search.least_memory).text, env->world,
			 env->mode == AGGREGATION_SINGLE || env->mode == AGGREGATION_TREE
				 ? ", or set sync.aggregation=shards"
				 : "");
}

static bool aggregates(const struct aggregation *plan, int position)
{
	for (int rank = 0; rank < plan->world; rank++)
		if (plan->parent[rank] == plan->order[position])
			return true;
	return position < plan->shards;
}

static void add_aggregators(struct buf *text, const struct aggregation *plan,
			    const struct aggregation_env *env)
{
	int count = 0;

	for (int i = 0; i < plan->world; i++) {
		int rank = plan->order[i];

		if (!aggregates(plan, i) || count++ >= NAMES_SHOWN)
			continue;
		buf_addf(text, count > 1 ? ", " : " on ");
		if (env->links)
			buf_addf(text, "%s", env->links->names[env->host_of[rank]]);
		else
			buf_addf(text, "rank %d", rank);
	}
	if (count > NAMES_SHOWN)
		buf_addf(text, " and %d more", count - NAMES_SHOWN);
}

char *aggregation_explain(const struct aggregation *plan, const struct aggregation_env *env)
{
	struct buf text = { 0 };

	if (isnan(plan->seconds))
		return xstrdup("allreduce, because no links were measured");
	buf_addf(&text, "%s", aggregation_modes[plan->mode]);
	add_aggregators(&text, plan, env);
	buf_addf(&text, ", predicted %s per round", units_show_step(plan->seconds).text);
	if (plan->shards > 0)
		buf_addf(&text, " and %s per aggregator", units_show_bytes(plan->memory).text);
	for (int mode = 0; mode < AGGREGATION_MODES; mode++) {
		double seconds = plan->seconds_of[mode];

		if (mode != (int)plan->mode && !isnan(seconds))
			buf_addf(&text, "; %s: %s", aggregation_modes[mode],
				 isinf(seconds) ? "too much memory"
						: units_show_step(seconds).text);
	}
	if (env->mode != AGGREGATION_AUTO)
		buf_addf(&text, "; set by sync.aggregation");
	return buf_take(&text);
}

struct json *aggregation_json(const struct aggregation *plan)
{
	struct json *json = json_object_new(), *ranks = json_array_new();
	struct json *modes = json_object_new();

	for (int i = 0; i < plan->world; i++)
		if (aggregates(plan, i))
			json_add_count(ranks, NULL, (uint64_t)plan->order[i]);
	for (int mode = 0; mode < AGGREGATION_MODES; mode++)
		if (isfinite(plan->seconds_of[mode]))
			json_add_real(modes, aggregation_modes[mode], plan->seconds_of[mode]);
	json_add_text(json, "mode", aggregation_modes[plan->mode]);
	json_add(json, "aggregators", ranks);
	json_add_real(json, "round_s", plan->seconds);
	json_add_real(json, "memory_bytes", plan->memory);
	json_add(json, "candidates", modes);
	return json;
}

void aggregation_release(struct aggregation *plan)
{
	free(plan->order);
	free(plan->parent);
	*plan = (struct aggregation){ 0 };
}
