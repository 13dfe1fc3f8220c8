/* Builds the tree from three kinds of evidence, in this order: shared segments, gaps between the
 * rates of pairs, and hosts that are much slower than their neighbours. */
#include "lib/links/host_tree.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/links/host_classes.h"
#include "lib/links/links.h"
#include "lib/links/segment_index.h"
#include "lib/system/folder.h"

/* Rates that differ by this factor separate hosts. It is just below 2, which is a common ratio. */
static const double GAP = 1.8;

struct named_host {
	const char *name;
	int host;
};

struct builder {
	struct host_tree tree;
	const struct links *links;
	const double *rates;
	struct named_host *sorted; /* [hosts] by name */
	int hosts;
};

static double pair_rate(const struct builder *b, int from, int to)
{
	return fmin(b->rates[links_cell(b->links, from, to)],
		    b->rates[links_cell(b->links, to, from)]);
}

/* Adds a branch with exactly these hosts. Returns false if it would split an existing branch. */
static bool add_branch(struct host_tree *tree, const int *hosts, int count)
{
	SCOPED_FREE int *covered = xcalloc((size_t)tree->count, sizeof(*covered));
	struct host_node *nodes = tree->nodes;
	int parent;

	if (count < 2)
		return true;
	for (int i = 0; i < count; i++)
		for (int n = hosts[i]; n >= 0; n = nodes[n].parent)
			covered[n]++;
	for (parent = hosts[0]; covered[parent] < count;)
		parent = nodes[parent].parent;
	if (nodes[parent].count == count)
		return true;
	for (int n = tree->root; n < tree->count; n++)
		if (nodes[n].parent == parent && covered[n] > 0 && covered[n] < nodes[n].count)
			return false;
	for (int n = 0; n < tree->count; n++)
		if (nodes[n].parent == parent && covered[n] > 0)
			nodes[n].parent = tree->count;
	nodes[tree->count++] = (struct host_node){ .parent = parent, .count = count };
	return true;
}

/* Derives the children, ranges and heights from the parents. */
static void arrange(struct builder *b)
{
	struct host_node *nodes = b->tree.nodes;
	SCOPED_FREE int *last = xcalloc((size_t)b->tree.count, sizeof(*last));
	SCOPED_FREE int *path = xcalloc((size_t)b->tree.count, sizeof(*path));

	for (int n = 0; n < b->tree.count; n++)
		nodes[n].first = nodes[n].child = nodes[n].sibling = -1;
	nodes[b->tree.root].first = 0;
	for (int i = 0; i < b->hosts; i++) {
		int host = b->sorted[i].host, unplaced = 0;

		for (int n = host, height = 0; n >= 0; n = nodes[n].parent, height++) {
			if (height > nodes[n].height)
				nodes[n].height = height;
			if (nodes[n].first < 0)
				path[unplaced++] = n;
		}
		while (unplaced-- > 0) {
			int n = path[unplaced], parent = nodes[n].parent;
			struct host_node *previous = &nodes[last[parent]];

			if (nodes[parent].child < 0) {
				nodes[parent].child = n;
				nodes[n].first = nodes[parent].first;
			} else {
				previous->sibling = n;
				nodes[n].first = previous->first + previous->count;
			}
			last[parent] = n;
		}
		b->tree.order[nodes[host].first] = host;
	}
}

/* True if pairs above `rate` connect all hosts of `side` whose exits[hosts] are above it. */
static bool are_connected(const struct builder *b, const bool *side, const double *exits,
			  double rate)
{
	SCOPED_FREE int *hosts = xcalloc((size_t)b->hosts, sizeof(*hosts));
	int count = 0, reached = 1;

	for (int h = 0; h < b->hosts; h++)
		if (side[h] && exits[h] > rate)
			hosts[count++] = h;
	for (int i = 0; i < reached; i++)
		for (int k = reached; k < count; k++) {
			int host = hosts[k];

			if (pair_rate(b, hosts[i], host) < rate)
				continue;
			hosts[k] = hosts[reached];
			hosts[reached++] = host;
		}
	return reached >= count;
}

/* Pairs that share a link meet at its ends. So a segment is false if the hosts that cross it fast
 * reach each other only slowly, on both of its sides. */
static bool contradicts_rates(const struct builder *b, const struct link_segment *segment)
{
	SCOPED_FREE double *exits = xcalloc((size_t)b->hosts, sizeof(*exits));
	double best = 0;

	for (int from = 0; from < b->hosts; from++)
		for (int to = 0; to < b->hosts && segment->from[from]; to++) {
			if (!segment->to[to])
				continue;
			exits[from] = fmax(exits[from], pair_rate(b, from, to));
			exits[to] = fmax(exits[to], pair_rate(b, from, to));
			best = fmax(best, exits[from]);
		}
	return !are_connected(b, segment->from, exits, best / GAP) &&
	       !are_connected(b, segment->to, exits, best / GAP);
}

static bool add_side(struct builder *b, const bool *side)
{
	SCOPED_FREE int *hosts = xcalloc((size_t)b->hosts, sizeof(*hosts));
	int count = 0;

	for (int h = 0; h < b->hosts; h++)
		if (side[h])
			hosts[count++] = h;
	return add_branch(&b->tree, hosts, count);
}

/* The branch is the side that the name implies, or else the smaller side. */
static void add_segment(struct builder *b, const struct link_segment *segment,
			const struct segment_side *side)
{
	const char *dot = strrchr(segment->name, '.');
	bool receives = side->receives;

	if (dot && (strcmp(dot, ".up") == 0 || strcmp(dot, ".down") == 0))
		receives = strcmp(dot, ".down") == 0;
	if (side->overlaps || (side->count < 2 && receives == side->receives))
		return;
	if (!b->links->class_of && contradicts_rates(b, segment))
		return;
	if (!add_side(b, receives ? segment->to : segment->from) || !side->is_cut)
		add_side(b, receives ? segment->from : segment->to);
}

/* Lists a node's hosts in the order of Prim's algorithm, in which every cluster is a range.
 * joins[i] is the best rate of hosts[i] to an earlier host, and infinite within a child. */
static void span(const struct builder *b, int node, int *hosts, double *joins)
{
	const struct host_node *whole = &b->tree.nodes[node];

	memcpy(hosts, b->tree.order + whole->first, (size_t)whole->count * sizeof(*hosts));
	for (int i = 1; i < whole->count; i++) {
		int child = hosts[i - 1], best = i, displaced = hosts[i];
		double join;

		while (b->tree.nodes[child].parent != node)
			child = b->tree.nodes[child].parent;
		for (int k = i; k < whole->count; k++) {
			if (host_tree_contains(&b->tree, child, hosts[k]))
				joins[k] = INFINITY;
			joins[k] = fmax(joins[k], pair_rate(b, hosts[i - 1], hosts[k]));
			if (joins[k] > joins[best])
				best = k;
		}
		join = joins[best];
		joins[best] = joins[i];
		joins[i] = join;
		hosts[i] = hosts[best];
		hosts[best] = displaced;
	}
}

struct range {
	int begin, end;
};

/* Groups a node's children by single linkage. A cluster needs a second, disjoint cluster: by
 * itself, it means only that the other children have slow links. */
static void add_clusters(struct builder *b, int node)
{
	int count = b->tree.nodes[node].count, first_end = count, found = 0;
	SCOPED_FREE int *hosts = xcalloc((size_t)count, sizeof(*hosts));
	SCOPED_FREE double *joins = xcalloc((size_t)count + 1, sizeof(*joins));
	SCOPED_FREE struct range *clusters = xcalloc((size_t)count, sizeof(*clusters));

	span(b, node, hosts, joins);
	for (int begin = 0; begin < count; begin++) {
		double inside = INFINITY;

		for (int end = begin + 2; end <= count && inside > GAP * joins[begin]; end++) {
			inside = fmin(inside, joins[end - 1]);
			if (isinf(inside) || inside <= GAP * fmax(joins[begin], joins[end]))
				continue;
			clusters[found++] = (struct range){ begin, end };
			first_end = end < first_end ? end : first_end;
		}
	}
	for (const struct range *c = clusters; c < clusters + found; c++)
		if (c->begin >= first_end || c->end <= clusters[found - 1].begin)
			add_branch(&b->tree, hosts + c->begin, c->end - c->begin);
}

static void rate_links(struct builder *b)
{
	SCOPED(host_classes_release) struct host_classes all = host_classes_new(b->links);
	struct host_node *nodes = b->tree.nodes;

	for (int n = 0; n < b->tree.count; n++)
		nodes[n].bytes_per_s = NAN;
	for (int h = 0; h < b->hosts; h++)
		host_classes_add(&all, h);
	for (size_t i = 0; i < all.count; i++)
		for (size_t k = 0, to; k < all.count; k++) {
			int n = (int)all.entries[i].first;
			double rate;

			if (host_classes_pairs(&all, i, k, &to) == 0)
				continue;
			rate = pair_rate(b, n, (int)to);
			for (; !host_tree_contains(&b->tree, n, (int)to); n = nodes[n].parent)
				nodes[n].bytes_per_s = fmax(nodes[n].bytes_per_s, rate);
		}
	for (int h = 0; h < b->hosts; h++) {
		size_t entry = all.entry_of[links_class(b->links, h)] - 1;

		nodes[h].bytes_per_s = nodes[all.entries[entry].first].bytes_per_s;
	}
}

/* The hosts directly below a node form a rack, apart from those that are much slower than another
 * host of the node. Hosts behind a still much slower uplink do not count for that. */
static void add_rack(struct host_tree *tree, int node)
{
	const struct host_node *nodes = tree->nodes;
	SCOPED_FREE int *hosts = xcalloc((size_t)nodes[node].count, sizeof(*hosts));
	double least = 0;
	int count = 0;

	for (int c = nodes[node].child; c >= 0; c = nodes[c].sibling)
		for (int i = nodes[c].first; i < nodes[c].first + nodes[c].count; i++)
			least = fmax(least, fmin(nodes[tree->order[i]].bytes_per_s / GAP,
						 nodes[c].bytes_per_s * GAP));
	for (int c = nodes[node].child; c >= 0; c = nodes[c].sibling)
		if (nodes[c].height == 0 && !(nodes[c].bytes_per_s < least))
			hosts[count++] = c;
	add_branch(tree, hosts, count);
}

static int by_name(const void *left, const void *right)
{
	const struct named_host *a = left, *b = right;
	int order = folder_compare(a->name, b->name);

	return order ? order : a->host - b->host;
}

struct host_tree host_tree_build(const struct segment_index *index, const double *rates)
{
	const struct links *links = index->links;
	int hosts = (int)links->hosts;
	SCOPED_FREE struct named_host *sorted = xcalloc(links->hosts, sizeof(*sorted));
	struct builder b = { .links = links, .rates = rates, .sorted = sorted, .hosts = hosts };

	b.tree = (struct host_tree){ .nodes = xcalloc(2 * links->hosts + 1, sizeof(*b.tree.nodes)),
				     .count = hosts + 1,
				     .root = hosts,
				     .order = xcalloc(links->hosts, sizeof(int)) };
	b.tree.nodes[b.tree.root] = (struct host_node){ .parent = -1, .count = hosts };
	for (int h = 0; h < hosts; h++) {
		b.tree.nodes[h] = (struct host_node){ .parent = b.tree.root, .count = 1 };
		sorted[h] = (struct named_host){ links->names[h], h };
	}
	qsort(sorted, links->hosts, sizeof(*sorted), by_name);

	for (size_t s = 0; s < index->count; s++)
		add_segment(&b, &links->segments[s], &index->sides[s]);
	arrange(&b);
	/* Only topologies have classes, and their segments explain all rates. */
	for (int n = b.tree.count - 1; n >= b.tree.root && !links->class_of; n--)
		add_clusters(&b, n);
	arrange(&b);
	rate_links(&b);
	for (int n = b.tree.count - 1; n >= b.tree.root; n--)
		add_rack(&b.tree, n);
	arrange(&b);
	rate_links(&b);
	return b.tree;
}

struct host_tree host_tree_new(const struct links *links)
{
	SCOPED(segment_index_release) struct segment_index index = segment_index_new(links);
	SCOPED_FREE double *rates = segment_index_rates(&index);

	return host_tree_build(&index, rates);
}

void host_tree_release(struct host_tree *tree)
{
	free(tree->nodes);
	free(tree->order);
	*tree = (struct host_tree){ 0 };
}

int host_tree_ancestor(const struct host_tree *tree, int host, int height)
{
	int node = host;

	while (node != tree->root && tree->nodes[tree->nodes[node].parent].height <= height)
		node = tree->nodes[node].parent;
	return node;
}

int host_tree_reach(const struct host_tree *tree, int host, double bytes_per_s)
{
	int node = host;

	while (node != tree->root && !(tree->nodes[node].bytes_per_s < bytes_per_s))
		node = tree->nodes[node].parent;
	return node;
}

void host_tree_sort_links(struct links *out, const struct links *links)
{
	SCOPED(host_tree_release) struct host_tree tree = host_tree_new(links);
	SCOPED_FREE const char **names = xcalloc(links->hosts, sizeof(*names));

	for (size_t i = 0; i < links->hosts; i++)
		names[i] = links->names[tree.order[i]];
	links_select(out, links, names, links->hosts, IGNORE_ERROR);
}
