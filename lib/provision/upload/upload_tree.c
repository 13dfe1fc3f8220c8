/* Chooses the host from which each host receives files, by Prim's algorithm. */
#include "lib/provision/upload/upload_tree.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts.h"
#include "lib/links/links.h"
#include "lib/links/segment_index.h"
#include "lib/provision/connection/host_session.h"

static const float guessed_between_groups = 0.01f;

/* Returns false unless `links` has all hosts, and a rate. */
static bool select_links(struct links *out, const struct links *links,
			 const struct host_session *sessions, size_t count)
{
	SCOPED_FREE const char **names = xcalloc(count, sizeof(*names));

	for (size_t i = 0; i < count; i++)
		names[i] = sessions[i].host->name;
	return links && links_select(out, links, names, count, IGNORE_ERROR) == 0 &&
	       links_have_any_rate(out);
}

static float guess_rate(const struct host *a, const struct host *b)
{
	return strcmp(a->group ? a->group : "", b->group ? b->group : "") ? guessed_between_groups
									  : 1;
}

void upload_tree_init(struct upload_tree *tree, const struct host_session *sessions, size_t count,
		      const struct links *links)
{
	SCOPED(links_release) struct links own = { 0 };
	SCOPED_FREE double *rates = NULL;

	*tree = (struct upload_tree){ .nodes = xcalloc(count, sizeof(*tree->nodes)),
				      .count = count,
				      .rates = xcalloc(count * count, sizeof(*tree->rates)) };
	if (select_links(&own, links, sessions, count)) {
		rates = links_rates(&own);
		tree->network = host_tree_new(&own);
	}
	for (size_t from = 0; from < count; from++)
		for (size_t to = 0; to < count; to++) {
			double rate = rates && from != to ? rates[links_cell(&own, from, to)] : NAN;

			tree->rates[from * count + to] =
				rate > 0 ? (float)rate
					 : guess_rate(sessions[from].host, sessions[to].host);
		}
}

void upload_tree_cut(struct upload_tree *tree, size_t a, size_t b)
{
	tree->rates[a * tree->count + b] = tree->rates[b * tree->count + a] = 0;
}

static bool is_waiting(const struct upload_node *node)
{
	return node->role == UPLOAD_NEEDS && node->parent == UPLOAD_NONE;
}

static bool is_reached(const struct upload_node *node)
{
	return node->role == UPLOAD_HAS || node->parent != UPLOAD_NONE;
}

/* In a shallow tree, each level costs time. All wait for a root, so it gets only one child. */
static size_t cost_of(const struct upload_tree *tree, size_t from, size_t flows)
{
	size_t depth = tree->nodes[from].depth;

	if (!tree->is_shallow)
		return 1 + flows;
	return (8 + depth) * (flows < (depth ? 2 : 1) ? 1 : 2 + flows);
}

/* The edges so far. */
struct load {
	size_t *children;	 /* [hosts] */
	size_t *exits, *entries; /* [nodes of the network] */
};

/* Adds `added` edges to the links from `host` up to the branch that also has `other`. Returns the
 * highest count on them. */
static size_t count_edges(const struct host_tree *network, size_t *edges, size_t host, size_t other,
			  size_t added)
{
	size_t most = 0;

	for (int n = (int)host; network->count && !host_tree_contains(network, n, (int)other);
	     n = network->nodes[n].parent) {
		edges[n] += added;
		most = edges[n] > most ? edges[n] : most;
	}
	return most;
}

static size_t count_flows(const struct upload_tree *tree, struct load *load, size_t from, size_t to)
{
	size_t exits = count_edges(&tree->network, load->exits, from, to, 0);
	size_t entries = count_edges(&tree->network, load->entries, to, from, 0);
	size_t shared = exits > entries ? exits : entries;

	return shared > load->children[from] ? shared : load->children[from];
}

/* Without a network, the list of hosts is usually in rack order. */
static int position(const struct upload_tree *tree, size_t host)
{
	return tree->network.count ? tree->network.nodes[host].first : (int)host;
}

/* Adds the fastest edge from a reached host; of equal ones that between the closest neighbours. */
static bool add_edge(struct upload_tree *tree, struct load *load)
{
	size_t parent = 0, child = 0, best_distance = 0;
	float best = 0;

	for (size_t to = 0; to < tree->count; to++) {
		if (!is_waiting(&tree->nodes[to]) || tree->nodes[to].direct)
			continue;
		for (size_t from = 0; from < tree->count; from++) {
			size_t flows = count_flows(tree, load, from, to);
			float rate = tree->rates[from * tree->count + to] /
				     (float)cost_of(tree, from, flows);
			size_t distance = abs(position(tree, from) - position(tree, to));

			if (!is_reached(&tree->nodes[from]) || rate < best ||
			    (rate == best && distance >= best_distance))
				continue;
			best = rate;
			best_distance = distance;
			parent = from;
			child = to;
		}
	}
	if (best == 0)
		return false;
	tree->nodes[child].parent = parent;
	tree->nodes[child].depth = tree->nodes[parent].depth + 1;
	load->children[parent]++;
	count_edges(&tree->network, load->exits, parent, child, 1);
	count_edges(&tree->network, load->entries, child, parent, 1);
	return true;
}

/* Logarithms make one slow link count for more than small differences between fast ones. */
static double connectivity(const struct upload_tree *tree, size_t from)
{
	double sum = 0;

	for (size_t to = 0; to < tree->count; to++)
		if (to != from && is_waiting(&tree->nodes[to]))
			sum += log1pf(tree->rates[from * tree->count + to]);
	return sum;
}

/* This machine sends to the host that lacks the fewest bytes, and of those to the best connected.
 */
static bool add_root(struct upload_tree *tree)
{
	const struct upload_node *nodes = tree->nodes;
	size_t root = UPLOAD_NONE;

	for (size_t i = 0; i < tree->count; i++)
		if (is_waiting(&nodes[i]) &&
		    (root == UPLOAD_NONE || nodes[i].held > nodes[root].held ||
		     (nodes[i].held == nodes[root].held &&
		      connectivity(tree, i) > connectivity(tree, root))))
			root = i;
	if (root != UPLOAD_NONE)
		tree->nodes[root].parent = UPLOAD_USER;
	return root != UPLOAD_NONE;
}

void upload_tree_build(struct upload_tree *tree)
{
	SCOPED_FREE size_t *children = xcalloc(tree->count, sizeof(*children));
	SCOPED_FREE size_t *exits = xcalloc(tree->network.count, sizeof(*exits));
	SCOPED_FREE size_t *entries = xcalloc(tree->network.count, sizeof(*entries));
	struct load load = { children, exits, entries };

	for (size_t i = 0; i < tree->count; i++)
		tree->nodes[i].parent = UPLOAD_NONE;
	while (add_edge(tree, &load) || add_root(tree))
		;
}

void upload_tree_release(struct upload_tree *tree)
{
	free(tree->nodes);
	free(tree->rates);
	host_tree_release(&tree->network);
	*tree = (struct upload_tree){ 0 };
}
