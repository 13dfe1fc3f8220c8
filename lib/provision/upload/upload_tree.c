/* Chooses the host from which each host receives files, by Prim's algorithm. */
#include "lib/provision/upload/upload_tree.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts.h"
#include "lib/links/links.h"
#include "lib/links/racks.h"
#include "lib/links/segment_index.h"
#include "lib/provision/connection/host_session.h"

static const float guessed_between_groups = 0.01f;

/* Positions of the hosts in `links`; NULL unless it has all. Caller frees. */
static size_t *find_all(const struct links *links, const struct host_session *sessions,
			size_t count)
{
	SCOPED_FREE size_t *positions = xcalloc(count, sizeof(*positions));

	for (size_t i = 0; i < count; i++)
		if (!links ||
		    (positions[i] = links_find(links, sessions[i].host->name)) == links->hosts)
			return NULL;
	return TAKE(positions);
}

static float guess_rate(const struct host *a, const struct host *b)
{
	return strcmp(a->group ? a->group : "", b->group ? b->group : "") ? guessed_between_groups
									  : 1;
}

static void find_racks(struct upload_tree *tree, const struct links *links, const size_t *positions)
{
	SCOPED(racks_release) struct racks racks = racks_of_hosts(links);

	for (size_t i = 0; i < tree->count; i++)
		while (racks.rack_of[positions[tree->rack_of[i]]] != racks.rack_of[positions[i]])
			tree->rack_of[i]++;
}

void upload_tree_init(struct upload_tree *tree, const struct host_session *sessions, size_t count,
		      const struct links *links)
{
	SCOPED_FREE size_t *positions = find_all(links, sessions, count);
	SCOPED_FREE double *rates = positions ? links_rates(links) : NULL;

	*tree = (struct upload_tree){ .nodes = xcalloc(count, sizeof(*tree->nodes)),
				      .count = count,
				      .rates = xcalloc(count * count, sizeof(*tree->rates)),
				      .rack_of = xcalloc(count, sizeof(*tree->rack_of)) };
	if (positions && links_have_any_rate(links))
		find_racks(tree, links, positions);
	for (size_t from = 0; from < count; from++)
		for (size_t to = 0; to < count; to++) {
			double rate =
				positions && from != to
					? rates[links_cell(links, positions[from], positions[to])]
					: NAN;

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

/* Adds the fastest edge from a reached host; of equal ones that between the closest neighbours in
 * the list of hosts, which is usually in rack order. `exits` counts the edges that leave each rack.
 */
static bool add_edge(struct upload_tree *tree, size_t *children, size_t *exits)
{
	size_t parent = 0, child = 0, best_distance = 0;
	float best = 0;

	for (size_t to = 0; to < tree->count; to++) {
		if (!is_waiting(&tree->nodes[to]) || tree->nodes[to].direct)
			continue;
		for (size_t from = 0; from < tree->count; from++) {
			size_t rack = tree->rack_of[from];
			size_t leaving = rack == tree->rack_of[to] ? 0 : exits[rack];
			size_t flows = leaving > children[from] ? leaving : children[from];
			float rate = tree->rates[from * tree->count + to] /
				     (float)cost_of(tree, from, flows);
			size_t distance = from < to ? to - from : from - to;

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
	children[parent]++;
	if (tree->rack_of[parent] != tree->rack_of[child])
		exits[tree->rack_of[parent]]++;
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
	SCOPED_FREE size_t *exits = xcalloc(tree->count, sizeof(*exits));

	for (size_t i = 0; i < tree->count; i++)
		tree->nodes[i].parent = UPLOAD_NONE;
	while (add_edge(tree, children, exits) || add_root(tree))
		;
}

void upload_tree_release(struct upload_tree *tree)
{
	free(tree->nodes);
	free(tree->rates);
	free(tree->rack_of);
	*tree = (struct upload_tree){ 0 };
}
