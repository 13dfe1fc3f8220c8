/* Communication graph of a recipe. */
#include "runtime/sync/gossip/topology.h"

#include <math.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/links/links.h"
#include "lib/plan/pattern.h"
#include "runtime/sync/core/strategy.h"
#include "runtime/sync/gossip/overlay.h"

enum { RING, TORUS, EXPONENTIAL, ERDOS_RENYI, COMPLETE, LINKS, OVERLAYS };
const char *const topology_names[] = { "ring",	   "torus", "exponential", "erdos_renyi",
				       "complete", "links", OVERLAY_NAMES, NULL };

enum { PUSHED_RING, PUSHED_EXPONENTIAL, PUSHED_RANDOM, PUSHED_COMPLETE, PUSHED_OVERLAYS };
enum { ONE_PEER = PUSHED_OVERLAYS + OVERLAY_FASTEST + 1 };
#define PUSHED_NAMES "ring", "exponential", "random", "complete", OVERLAY_NAMES
const char *const topology_pushed_names[] = { PUSHED_NAMES, NULL };
const char *const topology_varied_names[] = { PUSHED_NAMES, "one_peer", NULL };

bool topology_undirected_wants_links(const void *params)
{
	return ((const struct topology_params *)params)->kind >= LINKS;
}

bool topology_directed_wants_links(const void *params)
{
	int kind = ((const struct topology_params *)params)->kind;

	return kind >= PUSHED_OVERLAYS && kind != ONE_PEER;
}

/* The vertices of the result are ranks. */
static struct graph overlay_of(const struct topology_params *params, const struct sync_env *env,
			       bool directed, struct buf *text)
{
	struct overlay_env network = { .links = env->links,
				       .host_of = env->host_of,
				       .world = env->world->count,
				       .bytes = (double)env->count * sizeof(float),
				       .directed = directed };
	int kind = params->kind - (directed ? PUSHED_OVERLAYS : OVERLAYS);

	return overlay_build(&network, (enum overlay_kind)kind, text);
}

static struct graph of_overlay(const struct topology_params *params, const struct sync_env *env,
			       bool directed)
{
	SCOPED(graph_release) struct graph of_ranks = overlay_of(params, env, directed, NULL);
	SCOPED_FREE int *vertex = xcalloc((size_t)of_ranks.count, sizeof(*vertex));

	for (int v = 0; v < of_ranks.count; v++)
		vertex[env->world->ranks[v]] = v;
	return graph_relabel(&of_ranks, vertex);
}

static void add_vertex(const struct sync_env *env, int rank, struct buf *out)
{
	if (env->links->hosts == (size_t)env->world->count)
		buf_addf(out, "%s", env->links->names[env->host_of[rank]]);
	else
		buf_addf(out, "%d", rank);
}

static void add_overlay(const struct topology_params *params, const struct sync_env *env,
			bool directed, struct buf *out)
{
	SCOPED(graph_release) struct graph graph = overlay_of(params, env, directed, out);
	const char *separator = "; edges: ";

	for (int v = 0; v < graph.count && env->links; v++) {
		for (int e = graph.first[v]; e < graph.first[v + 1]; e++) {
			bool mutual = graph_has(&graph, graph.ends[e], v);

			if (mutual && graph.ends[e] < v)
				continue;
			buf_addf(out, "%s", separator);
			add_vertex(env, v, out);
			buf_addf(out, mutual ? " <> " : " > ");
			add_vertex(env, graph.ends[e], out);
			separator = ", ";
		}
	}
}

void topology_undirected_describe(const void *params, const struct sync_env *env, struct buf *out)
{
	if (((const struct topology_params *)params)->kind >= OVERLAYS)
		add_overlay(params, env, false, out);
}

void topology_directed_describe(const void *params, const struct sync_env *env, struct buf *out)
{
	if (topology_directed_wants_links(params))
		add_overlay(params, env, true, out);
}

/* Rates between ranks; those of one host are faster than any link. */
static double *rates_of(const struct sync_env *env)
{
	const struct group *world = env->world;
	size_t count = (size_t)world->count;
	double *rates = xcalloc(count * count, sizeof(*rates));

	for (size_t i = 0; i < count; i++) {
		for (size_t j = 0; j < count; j++) {
			size_t a = (size_t)env->host_of[world->ranks[i]];
			size_t b = (size_t)env->host_of[world->ranks[j]];

			rates[i * count + j] = a == b ? INFINITY
						      : fmin(links_rate(env->links, a, b),
							     links_rate(env->links, b, a));
		}
	}
	return rates;
}

static int of_links(struct graph *graph, const struct topology_params *params,
		    const struct sync_env *env, struct error *err)
{
	SCOPED_FREE double *rates = NULL;

	if (!env->links)
		return error_set(err, "sync.graph: 'links' requires link measurements; set "
				      "plan.links to a file or 'probe', or use another graph");
	rates = rates_of(env);
	*graph = graph_links(env->world->count, rates, (int)params->degree);
	return 0;
}

int topology_undirected(struct graph *graph, const struct topology_params *params,
			const struct sync_env *env, struct error *err)
{
	static struct graph (*const regular[])(int count) = { [RING] = graph_ring,
							      [TORUS] = graph_torus,
							      [EXPONENTIAL] = graph_exponential,
							      [COMPLETE] = graph_complete };
	int count = env->world->count;

	if (params->kind == LINKS)
		return of_links(graph, params, env, err);
	if (params->kind >= OVERLAYS)
		*graph = of_overlay(params, env, false);
	else if (params->kind != ERDOS_RENYI)
		*graph = regular[params->kind](count);
	else if (graph_erdos_renyi(graph, count, params->probability, env->seed, err) < 0)
		return error_prefix(err, "sync.graph_probability");
	return 0;
}

struct graph topology_directed(const struct topology_params *params, const struct sync_env *env,
			       size_t step)
{
	int count = env->world->count;

	switch (params->kind) {
	case PUSHED_RING: return graph_directed_ring(count);
	case PUSHED_EXPONENTIAL: return graph_directed_exponential(count);
	case PUSHED_COMPLETE: return graph_complete(count);
	case PUSHED_RANDOM: return graph_directed_random(count, params->probability, env->seed);
	case ONE_PEER: return graph_one_peer(count, step);
	default: return of_overlay(params, env, true);
	}
}

size_t topology_period(const struct topology_params *params, int world)
{
	return params->kind == ONE_PEER ? graph_powers(world) : 1;
}

static void add_neighbours(const struct graph *graph, const struct group *world,
			   struct pattern *out)
{
	SCOPED_FREE int *ranks = xcalloc((size_t)world->count, sizeof(*ranks));

	for (int v = 0, degree; v < graph->count; v++) {
		const int *ends = graph_ends(graph, v, &degree);

		for (int i = 0; i < degree; i++)
			ranks[i] = world->ranks[ends[i]];
		if (degree > 0)
			pattern_add_neighbours(out, world->ranks[v], ranks, degree);
	}
}

void topology_undirected_pattern(const void *params, const struct sync_env *env,
				 struct pattern *out)
{
	const struct topology_params *given = params;
	SCOPED(graph_release) struct graph graph = { 0 };

	if (topology_undirected(&graph, given, env, IGNORE_ERROR) < 0)
		return; /* the ranks report it */
	pattern_add_text(out, 1, "neighbours in the %s graph:", topology_names[given->kind]);
	add_neighbours(&graph, env->world, out);
}

void topology_directed_pattern(const void *params, const struct sync_env *env, struct pattern *out)
{
	const struct topology_params *given = params;
	SCOPED(graph_release) struct graph graph = topology_directed(given, env, 0);

	if (given->kind == ONE_PEER) {
		pattern_add_text(out, 1, "one peer, at the distances 1, 2, 4, ... in turn");
		return;
	}
	pattern_add_text(out, 1, "receivers in the %s graph:", topology_varied_names[given->kind]);
	add_neighbours(&graph, env->world, out);
}

int topology_most_neighbours(const struct topology_params *params, size_t ranks)
{
	struct sync_env env = { .world = &(struct group){ .count = (int)ranks } };
	SCOPED(graph_release) struct graph graph = { 0 };

	if (topology_undirected_wants_links(params) ||
	    topology_undirected(&graph, params, &env, IGNORE_ERROR) < 0)
		return (int)numbers_min(params->degree, ranks - 1);
	return graph_max_degree(&graph);
}

int topology_most_pushed(const struct topology_params *params, size_t ranks)
{
	struct sync_env env = { .world = &(struct group){ .count = (int)ranks } };
	SCOPED(graph_release) struct graph graph = { 0 };

	if (topology_directed_wants_links(params))
		return (int)numbers_min(2, ranks - 1);
	graph = topology_directed(params, &env, 0);
	return graph_max_degree(&graph);
}
