/* Overlays and their cycle times. */
#include "runtime/sync/gossip/overlay.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/links/links.h"

enum { MOST_DEGREE = 8 }; /* highest bound that is tried for a tree */

static const char *const overlay_names[] = { OVERLAY_NAMES };

/* The links between ranks, with estimates for those that were not measured. */
struct network {
	const struct overlay_env *env;
	size_t count;
	double *fixed_s; /* [count * count] compute time and latency, from * count + to */
	double *rate;	 /* [count * count] bytes per second without other traffic */
};

struct candidate {
	struct graph graph;
	double cycle_s;
};

static double compute_of(const struct links *links, size_t host)
{
	return links->compute_s && !isnan(links->compute_s[host]) ? links->compute_s[host] : 0;
}

/* An unmeasured link is as slow as the slowest between hosts, or free within a host. */
static struct network network_new(const struct overlay_env *env)
{
	const struct links *links = env->links;
	size_t count = (size_t)env->world, hosts = links ? links->hosts : 0;
	struct network net = { env, count, xcalloc(count * count, sizeof(double)),
			       xcalloc(count * count, sizeof(double)) };
	double slowest = INFINITY, longest_s = 0;

	for (size_t i = 0; i < hosts * hosts; i++) {
		if (i / hosts == i % hosts)
			continue;
		slowest = fmin(slowest, links_rate(links, i / hosts, i % hosts));
		longest_s = fmax(longest_s, links_pair(links, i / hosts, i % hosts)->rtt_s);
	}
	for (size_t i = 0; i < count * count; i++)
		net.rate[i] = INFINITY;
	for (size_t i = 0; i < count * count && links; i++) {
		size_t from = (size_t)env->host_of[i / count], to = (size_t)env->host_of[i % count];
		double rate = links_rate(links, from, to),
		       rtt_s = links_pair(links, from, to)->rtt_s;

		if (isnan(rtt_s))
			rtt_s = from == to ? 0 : longest_s;
		if (!isnan(rate) || from != to)
			net.rate[i] = isnan(rate) ? slowest : rate;
		net.fixed_s[i] = compute_of(links, from) + rtt_s / 2;
	}
	return net;
}

static void network_release(struct network *net)
{
	free(net->fixed_s);
	free(net->rate);
}

/* Returns the delay of an edge whose share of the segments on its path is `share` bytes/s. */
static double delay_of(const struct network *net, int from, int to, double share)
{
	size_t i = (size_t)from * net->count + (size_t)to;

	return net->fixed_s[i] + net->env->bytes / fmin(net->rate[i], share);
}

static double mutual_delay(const struct network *net, int a, int b)
{
	return (delay_of(net, a, b, INFINITY) + delay_of(net, b, a, INFINITY)) / 2;
}

/* Lowers the share[edges] of each edge that crosses the segment. `crossing` is scratch space. */
static void share_segment(const struct overlay_env *env, const struct graph *graph,
			  const struct link_segment *segment, int *crossing, double *share)
{
	int count = 0;

	for (int v = 0; v < graph->count; v++)
		for (int e = graph->first[v]; e < graph->first[v + 1]; e++)
			if (link_crosses(segment, (size_t)env->host_of[v],
					 (size_t)env->host_of[graph->ends[e]]))
				crossing[count++] = e;
	for (int i = 0; i < count; i++)
		share[crossing[i]] = fmin(share[crossing[i]], segment->bytes_per_s / count);
}

static double cycle_time(const struct network *net, const struct graph *graph)
{
	const struct links *links = net->env->links;
	size_t edges = (size_t)graph->first[graph->count];
	SCOPED_FREE double *share = xcalloc(edges, sizeof(*share));
	SCOPED_FREE double *delay = xcalloc(edges, sizeof(*delay));
	SCOPED_FREE int *crossing = xcalloc(edges, sizeof(*crossing));
	double most = 0;

	for (size_t e = 0; e < edges; e++)
		share[e] = INFINITY;
	for (size_t s = 0; links && s < links->segment_count; s++)
		share_segment(net->env, graph, &links->segments[s], crossing, share);
	for (int v = 0; v < graph->count; v++) {
		for (int e = graph->first[v]; e < graph->first[v + 1]; e++)
			delay[e] = delay_of(net, v, graph->ends[e], share[e]);
		if (links) /* a rank also waits for its own previous step */
			most = fmax(most, compute_of(links, (size_t)net->env->host_of[v]));
	}
	return fmax(most, graph_cycle_mean(graph, delay));
}

/* Takes ownership of `graph`, and keeps it if it is faster by more than a rounding error. */
static void keep_faster(const struct network *net, struct candidate *best, struct graph graph)
{
	double cycle_s = cycle_time(net, &graph);

	if (best->graph.count && cycle_s >= best->cycle_s * (1 - 1e-9)) {
		graph_release(&graph);
		return;
	}
	graph_release(&best->graph);
	*best = (struct candidate){ graph, cycle_s };
}

static struct graph tree_of(const struct network *net, int degree)
{
	int count = net->env->world;
	SCOPED_FREE double *speed = xcalloc(net->count * net->count, sizeof(*speed));

	for (size_t i = 0; i < net->count * net->count; i++)
		speed[i] = -mutual_delay(net, (int)(i / net->count), (int)(i % net->count));
	return graph_tree(count, speed, degree);
}

/* Lists the vertices of a path from one end to the other. */
static void follow_path(const struct graph *path, int *order)
{
	int degree;

	order[0] = 0;
	while (graph_degree(path, order[0]) > 1)
		order[0]++;
	for (int i = 1; i < path->count; i++) {
		const int *ends = graph_ends(path, order[i - 1], &degree);

		order[i] = i > 1 && ends[0] == order[i - 2] ? ends[1] : ends[0];
	}
}

static void reverse_order(int *order, int first, int last)
{
	for (; first < last; first++, last--) {
		int kept = order[first];

		order[first] = order[last];
		order[last] = kept;
	}
}

/* One pass of 2-opt. The cycle time of a directed ring is its mean delay, and that of an undirected
 * ring its greatest. Returns true if the order changed. */
static bool shorten_tour(const struct network *net, int *order)
{
	int count = net->env->world;
	bool changed = false;

	for (int i = 0; i < count; i++) {
		for (int j = i + 2; j < count; j++) {
			int a = order[i], b = order[i + 1], c = order[j],
			    d = order[(j + 1) % count];
			double ab = mutual_delay(net, a, b), cd = mutual_delay(net, c, d);
			double ac = mutual_delay(net, a, c), bd = mutual_delay(net, b, d);

			if (net->env->directed ? ac + bd < ab + cd : fmax(ac, bd) < fmax(ab, cd)) {
				reverse_order(order, i + 1, j);
				changed = true;
			}
		}
	}
	return changed;
}

/* A greedy path, closed and improved by local search. */
static void try_tours(const struct network *net, struct candidate *best)
{
	int count = net->env->world, *order = xcalloc(net->count, sizeof(*order));
	SCOPED(graph_release) struct graph path = tree_of(net, 2);
	struct graph ring = net->env->directed ? graph_directed_ring(count) : graph_ring(count);

	follow_path(&path, order);
	while (shorten_tour(net, order))
		continue;
	keep_faster(net, best, graph_relabel(&ring, order));
	keep_faster(net, best, graph_reverse(&best->graph));
	keep_faster(net, best, ring);
	free(order);
}

static struct candidate candidate_of(const struct network *net, enum overlay_kind kind)
{
	struct candidate best = { 0 };
	int count = net->env->world;

	switch (kind) {
	case OVERLAY_TOUR: try_tours(net, &best); break;
	case OVERLAY_MST: keep_faster(net, &best, tree_of(net, count + 1)); break;
	case OVERLAY_TREE:
		for (int degree = 2; degree <= MOST_DEGREE; degree++)
			keep_faster(net, &best, tree_of(net, degree));
		break;
	default:
		for (int centre = 0; centre < count; centre++)
			keep_faster(net, &best, graph_star(count, centre));
	}
	return best;
}

static void describe_overlay(const struct overlay_env *env, const struct candidate *all, int chosen,
			     struct buf *text)
{
	const char *separator = "; ";

	buf_addf(text, "%s overlay", overlay_names[chosen]);
	if (!env->links) {
		buf_addf(text, ", assuming equal links");
		return;
	}
	buf_addf(text, ", cycle time %.4g ms", all[chosen].cycle_s * 1e3);
	for (int k = 0; k < OVERLAY_FASTEST; k++) {
		if (k == chosen)
			continue;
		buf_addf(text, "%s%s: %.4g ms", separator, overlay_names[k], all[k].cycle_s * 1e3);
		separator = ", ";
	}
}

struct graph overlay_build(const struct overlay_env *env, enum overlay_kind kind, struct buf *text)
{
	SCOPED(network_release) struct network net = network_new(env);
	struct candidate all[OVERLAY_FASTEST] = { 0 };
	int chosen = kind == OVERLAY_FASTEST ? 0 : (int)kind;

	for (int k = 0; k < OVERLAY_FASTEST; k++) {
		if (text || kind == OVERLAY_FASTEST || k == chosen)
			all[k] = candidate_of(&net, (enum overlay_kind)k);
		if (kind == OVERLAY_FASTEST && all[k].cycle_s < all[chosen].cycle_s * (1 - 1e-9))
			chosen = k;
	}
	if (text)
		describe_overlay(env, all, chosen, text);
	for (int k = 0; k < OVERLAY_FASTEST; k++)
		if (k != chosen)
			graph_release(&all[k].graph);
	return all[chosen].graph;
}

double overlay_cycle_time(const struct overlay_env *env, const struct graph *graph)
{
	SCOPED(network_release) struct network net = network_new(env);

	return cycle_time(&net, graph);
}
