/* Divides the ranks as the tree divides their hosts. */
#include "lib/plan/plan_layout.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/links/host_tree.h"
#include "lib/links/links.h"

enum { CUTS = 4 }; /* rates at which the tree is cut into islands, from the slowest */

/* Rates within this factor count as equal for a ring. */
static const double SAME = 0.9;

/* Rank j of each rack, for j = 0, 1, ... */
static void interleave(struct plan_layout *layout)
{
	int filled = 0;

	for (int j = 0; filled < layout->world; j++) {
		const int *ranks = layout->rack.ranks;

		PARTITION_GROUPS (&layout->rack, g, ranks)
			if (j < layout->rack.sizes[g])
				layout->interleaved[filled++] = ranks[j];
	}
}

/* Groups the ranks of `order` whose hosts have the same node in node_of[hosts]. Groups follow the
 * order of the tree. */
static struct partition group_by(const struct host_tree *tree, const int *node_of,
				 const int *host_of, const int *order, int world)
{
	struct partition groups = { .ranks = xcalloc((size_t)world, sizeof(int)),
				    .sizes = xcalloc((size_t)world, sizeof(int)) };
	SCOPED_FREE int *size = xcalloc((size_t)tree->count, sizeof(*size));
	SCOPED_FREE int *next = xcalloc((size_t)tree->count, sizeof(*next));
	int filled = 0;

	for (int rank = 0; rank < world; rank++)
		size[node_of[host_of[rank]]]++;
	for (int i = 0; i < tree->root; i++) {
		int node = node_of[tree->order[i]];

		if (size[node] == 0)
			continue;
		next[node] = filled;
		filled += size[node];
		groups.sizes[groups.groups++] = size[node];
		size[node] = 0;
	}
	for (int i = 0; i < world; i++) {
		int rank = order ? order[i] : i;

		groups.ranks[next[node_of[host_of[rank]]]++] = rank;
	}
	return groups;
}

static struct partition level_of(const struct plan_layout *layout, const struct host_tree *tree,
				 const int *host_of, int height)
{
	SCOPED_FREE int *node_of = xcalloc((size_t)tree->root, sizeof(*node_of));

	for (int host = 0; host < tree->root; host++)
		node_of[host] = host_tree_ancestor(tree, host, height);
	return group_by(tree, node_of, host_of, layout->host.ranks, layout->world);
}

/* Takes ownership of the groups. */
static void add_division(struct plan_layout *layout, struct partition groups)
{
	bool is_new = groups.groups > 1 && groups.groups < layout->world;

	for (int i = 0; i < layout->divisions && is_new; i++)
		is_new = !partition_equal(&groups, &layout->division[i]);
	if (is_new)
		ARRAY_APPEND(layout->division, layout->divisions, groups);
	else
		partition_release(&groups);
}

/* A slow link may be at any depth, so no level need have it alone between its groups. */
static void add_cuts(struct plan_layout *layout, const struct host_tree *tree, const int *host_of)
{
	SCOPED_FREE int *node_of = xcalloc((size_t)tree->root, sizeof(*node_of));
	double least = 0;

	for (int cut = 0; cut < CUTS; cut++) {
		double slowest = INFINITY;

		for (int n = 0; n < tree->count; n++)
			if (tree->nodes[n].bytes_per_s >= least)
				slowest = fmin(slowest, tree->nodes[n].bytes_per_s);
		least = HOST_TREE_EQUAL * slowest;
		for (int host = 0; host < tree->root; host++)
			node_of[host] = host_tree_reach(tree, host, least);
		add_division(layout,
			     group_by(tree, node_of, host_of, layout->host.ranks, layout->world));
	}
}

struct plan_layout plan_layout_new(const struct segment_index *index, const double *rates,
				   const int *host_of, int world)
{
	SCOPED(host_tree_release) struct host_tree tree = host_tree_build(index, rates);
	struct plan_layout layout = { .world = world,
				      .interleaved = xcalloc((size_t)world, sizeof(int)) };

	layout.host = level_of(&layout, &tree, host_of, 0);
	layout.rack = level_of(&layout, &tree, host_of, 1);
	for (int height = 0; height < tree.nodes[tree.root].height; height++)
		add_division(&layout, level_of(&layout, &tree, host_of, height));
	layout.levels = layout.divisions;
	if (layout.rack.groups > 1) {
		add_cuts(&layout, &tree, host_of);
	} else if (layout.levels > 0) {
		partition_release(&layout.rack);
		partition_copy(&layout.rack, &layout.host);
	}
	layout.racks = layout.levels > 0 ? layout.rack.groups : 0;
	interleave(&layout);
	return layout;
}

void plan_layout_label(const struct partition *groups, int *group_of)
{
	const int *ranks = groups->ranks;

	PARTITION_GROUPS (groups, g, ranks)
		for (int i = 0; i < groups->sizes[g]; i++)
			group_of[ranks[i]] = g;
}

bool plan_layout_is_scattered(const struct plan_layout *layout)
{
	SCOPED_FREE int *group_of = xcalloc((size_t)layout->world, sizeof(*group_of));

	for (int level = 0; level < layout->levels; level++) {
		const struct partition *groups = &layout->division[level];
		int runs = 1;

		plan_layout_label(groups, group_of);
		for (int rank = 1; rank < layout->world; rank++)
			runs += group_of[rank] != group_of[rank - 1];
		if (runs > groups->groups)
			return true;
	}
	return false;
}

void plan_layout_release(struct plan_layout *layout)
{
	for (int i = 0; i < layout->divisions; i++)
		partition_release(&layout->division[i]);
	free(layout->division);
	free(layout->interleaved);
	partition_release(&layout->rack);
	partition_release(&layout->host);
	*layout = (struct plan_layout){ 0 };
}

/* Compares two cells of the links. */
static bool is_better_hop(const struct links *links, const double *rates, size_t cell, size_t best)
{
	if (rates[cell] < rates[best] * SAME || rates[best] < rates[cell] * SAME)
		return rates[cell] > rates[best];
	return links->pairs[cell].rtt_s < links->pairs[best].rtt_s;
}

void plan_greedy_order(int *order, const struct links *links, const double *rates,
		       const int *host_of, int world)
{
	for (int i = 0; i + 2 < world; i++) {
		int from = host_of[order[i]], best = i + 1, kept = order[i + 1];
		size_t best_cell = links_cell(links, from, host_of[kept]);

		for (int j = i + 2; j < world; j++) {
			size_t cell = links_cell(links, from, host_of[order[j]]);

			if (is_better_hop(links, rates, cell, best_cell)) {
				best = j;
				best_cell = cell;
			}
		}
		order[i + 1] = order[best];
		order[best] = kept;
	}
}
