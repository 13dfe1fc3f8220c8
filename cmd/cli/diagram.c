/* Draws the diagram of a network, as a table of two columns. */
#include "cmd/cli/diagram.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"
#include "lib/base/units.h"
#include "lib/links/host_classes.h"
#include "lib/links/host_tree.h"
#include "lib/links/links.h"
#include "lib/links/links_relay.h"
#include "lib/links/rack_names.h"
#include "lib/links/segment_index.h"
#include "lib/plan/pattern.h"

enum {
	WIDTH = 71,	   /* leaves room for the prefix of the log */
	NAME_LENGTH = 26,  /* longer names lose their middle */
	GROUP_LENGTH = 28, /* a list of names ends once it is this long */
	ROW_LENGTH = 56,   /* likewise, a list of groups */
	LABEL_LENGTH = 17, /* usual width of the first column */
	TREE_LINES = 12,
	PATTERN_ROWS = 8,
	NAMED = 3, /* racks or hosts behind the bottleneck */
};

static const double LONG_RTT_S = 10e-3;

/* The extremes over the pairs of some hosts. The rates are NAN if none is known. */
struct extremes {
	double slowest, fastest, rtt_s;
	size_t from, to; /* the slowest pair */
	bool has_unknown;
};

struct drawing {
	const struct diagram *diagram;
	const struct links *links;
	struct segment_index index;
	double *rates;
	struct host_tree tree;
	struct extremes all;
	/* The bottleneck consists of the pairs below `slow_rate`, or of the segments that leave
	 * each host less than `slow_share`. Both are 0 if groups cannot avoid it. */
	double slow_rate, slow_share;
	int lines, drawn; /* lines of the tree so far, and the hosts in them */
	struct table table;
};

/* `members` [count] are ranks, or hosts if `host_of` is NULL. */
static struct extremes extremes_of(const struct drawing *d, const int *members, int count,
				   const int *host_of)
{
	SCOPED(host_classes_release) struct host_classes classes = host_classes_new(d->links);
	struct extremes found = { .slowest = NAN, .fastest = NAN };

	for (int i = 0; i < count; i++)
		host_classes_add(&classes, host_of ? host_of[members[i]] : members[i]);
	for (size_t a = 0; a < classes.count; a++)
		for (size_t b = 0; b < classes.count; b++) {
			size_t from = classes.entries[a].first, to;
			double rate;

			if (host_classes_pairs(&classes, a, b, &to) == 0 || from == to)
				continue;
			rate = d->rates[links_cell(d->links, from, to)];
			found.rtt_s = fmax(found.rtt_s, links_pair(d->links, from, to)->rtt_s);
			found.has_unknown |= isnan(rate);
			found.fastest = fmax(found.fastest, rate);
			if (isnan(rate) || rate >= found.slowest)
				continue;
			found.slowest = rate;
			found.from = from;
			found.to = to;
		}
	return found;
}

static bool is_uneven(const struct extremes *pairs)
{
	return pairs->fastest > HOST_TREE_EQUAL * pairs->slowest;
}

static struct units_text short_name(const char *name)
{
	size_t length = strlen(name), tail = 8;

	if (length <= NAME_LENGTH)
		return units_format("%s", name);
	return units_format("%.*s..%s", (int)(NAME_LENGTH - tail - 2), name, name + length - tail);
}

static struct units_text host_name(const struct drawing *d, size_t host)
{
	return short_name(d->links->names[host]);
}

/* "h1", or "h1:0" on a host with several ranks. */
static struct units_text rank_name(const struct drawing *d, int rank)
{
	const int *host_of = d->diagram->host_of;
	int host = host_of[rank], first = rank;

	while (first > 0 && host_of[first - 1] == host)
		first--;
	if (first + 1 == d->diagram->world || host_of[first + 1] != host)
		return host_name(d, host);
	return units_format("%s:%d", host_name(d, host).text, rank - first);
}

/* Racks and higher branches are numbered separately, in the order of their rows. */
static struct units_text node_name(const struct drawing *d, int node)
{
	const struct host_node *nodes = d->tree.nodes, *own = &nodes[node];
	SCOPED_FREE char *name = NULL;
	int number = 1;

	if (own->height == 0)
		return host_name(d, node);
	name = rack_names_find(d->links, &d->tree, node);
	if (name)
		return short_name(name);
	for (int n = d->tree.root + 1; n < d->tree.count; n++)
		if ((nodes[n].height == 1) == (own->height == 1))
			number += nodes[n].first == own->first ? nodes[n].count > own->count
							       : nodes[n].first < own->first;
	return units_format("%s %d", own->height == 1 ? "rack" : "branch", number);
}

/* Returns true if a list that `is_long` should end with a count of the `left` items. */
static bool is_cut(const struct drawing *d, bool is_long, size_t left)
{
	return is_long && left > 1 && !d->diagram->complete;
}

static void add_names(const struct drawing *d, const int *members, int count, bool ranks,
		      struct buf *out)
{
	size_t start = out->length;

	for (int i = 0; i < count; i++) {
		if (is_cut(d, out->length - start >= GROUP_LENGTH, count - i)) {
			buf_addf(out, " and %d more", count - i);
			return;
		}
		buf_addf(out, "%s%s", i ? " " : "",
			 ranks ? rank_name(d, members[i]).text : host_name(d, members[i]).text);
	}
}

static void describe_rack(const struct drawing *d, const struct host_node *rack, struct buf *out)
{
	const int *hosts = d->tree.order + rack->first;
	struct extremes inside = extremes_of(d, hosts, rack->count, NULL);
	/* The row of the bottleneck shows only the slowest uplinks. */
	bool has_other_uplink = rack->bytes_per_s >= HOST_TREE_EQUAL * d->all.slowest &&
				inside.slowest > HOST_TREE_EQUAL * rack->bytes_per_s &&
				d->tree.nodes[rack->parent].count > rack->count + 1;

	add_names(d, hosts, rack->count, false, out);
	if (is_uneven(&inside))
		buf_addf(out, " (%s to %s)", units_show_bits(inside.slowest).text,
			 units_show_bits(inside.fastest).text);
	else if (has_other_uplink)
		buf_addf(out, " (%s inside, %s to the rest)", units_show_bits(inside.slowest).text,
			 units_show_bits(rack->bytes_per_s).text);
	else if (isfinite(inside.slowest))
		buf_addf(out, " (%s%s)", units_show_bits(inside.slowest).text,
			 rack->parent >= 0 ? " inside" : "");
}

static void draw_node(struct drawing *d, int number, int depth)
{
	const struct host_node *node = &d->tree.nodes[number];
	bool is_last = node->height <= 1 && d->drawn + node->count == (int)d->links->hosts;
	SCOPED_BUF struct buf text = { 0 };

	if (d->lines >= TREE_LINES && !is_last && !d->diagram->complete)
		return;
	if (node->height == 0)
		buf_addf(&text, "alone");
	else if (node->height == 1)
		describe_rack(d, node, &text);
	else
		buf_addf(&text, "%d hosts", node->count);
	if (node->height != 1 && isfinite(node->bytes_per_s))
		buf_addf(&text, " (%s to the rest)", units_show_bits(node->bytes_per_s).text);
	table_add(&d->table, "%*s%s", 2 * depth, "",
		  node->parent < 0 ? "hosts" : node_name(d, number).text);
	table_add(&d->table, "%s", buf_text(&text));
	d->lines += text.length > WIDTH - LABEL_LENGTH ? 2 : 1;
	if (node->height <= 1) {
		d->drawn += node->count;
		return;
	}
	for (int child = node->child; child >= 0; child = d->tree.nodes[child].sibling)
		draw_node(d, child, depth + 1);
}

static void draw_tree(struct drawing *d)
{
	const struct host_node *nodes = d->tree.nodes;
	int hosts = (int)d->links->hosts, racks = 0, inside = 0;
	SCOPED_BUF struct buf text = { 0 };

	for (int n = d->tree.root + 1; n < d->tree.count; n++)
		if (nodes[n].height == 1) {
			racks++;
			inside += nodes[n].count;
		}
	buf_addf(&text, "%d host%s", hosts, hosts == 1 ? "" : "s");
	if (racks > 0 && inside < hosts)
		buf_addf(&text, ": %d alone, and %d", hosts - inside, inside);
	if (racks > 0)
		buf_addf(&text, " in %d rack%s", racks, racks == 1 ? "" : "s");
	if (d->all.rtt_s >= LONG_RTT_S)
		buf_addf(&text, ", round trips of up to %s", units_show_step(d->all.rtt_s).text);
	table_add_pair(&d->table, "network", "%s", buf_text(&text));
	for (int n = racks ? nodes[d->tree.root].child : d->tree.root; n >= 0; n = nodes[n].sibling)
		draw_node(d, n, 1);
	if (d->drawn < hosts)
		table_add_pair(&d->table, "  ...", "and %d more hosts", hosts - d->drawn);
}

/* The nodes behind the links of the bottleneck. */
struct slow_nodes {
	struct buf names;
	int count;
	bool is_irregular; /* they are not simply all racks */
};

/* If all children of a node are slow, the largest counts as the rest of the network. */
static void find_slow(const struct drawing *d, int node, struct slow_nodes *found)
{
	const struct host_node *nodes = d->tree.nodes;
	double limit = HOST_TREE_EQUAL * d->all.slowest;
	int rest = nodes[node].child;

	for (int c = rest; c >= 0 && rest >= 0; c = nodes[c].sibling)
		if (!(nodes[c].bytes_per_s < limit))
			rest = -1;
		else if (nodes[c].count > nodes[rest].count)
			rest = c;
	for (int c = nodes[node].child; c >= 0; c = nodes[c].sibling) {
		bool is_slow = nodes[c].bytes_per_s < limit;

		if (is_slow && c != rest && found->count++ < NAMED)
			buf_addf(&found->names, "%s%s", found->count > 1 ? ", " : "",
				 node_name(d, c).text);
		found->is_irregular |= !is_slow || nodes[c].height == 0;
		if (!is_slow || nodes[c].height > 1)
			find_slow(d, c, found);
	}
}

/* Returns the slowest link from a host up to the branch that also has `other`. */
static double slowest_ascent(const struct host_tree *tree, int host, int other)
{
	double slowest = INFINITY;

	for (int n = host; !host_tree_contains(tree, n, other); n = tree->nodes[n].parent)
		slowest = fmin(slowest, tree->nodes[n].bytes_per_s);
	return slowest;
}

static void describe_slow_link(struct drawing *d, struct buf *out)
{
	int from = (int)d->all.from, to = (int)d->all.to;
	int source = host_tree_ancestor(&d->tree, from, 1);
	int target = host_tree_ancestor(&d->tree, to, 1);
	struct slow_nodes slow = { 0 };

	if (d->links->hosts > 2)
		find_slow(d, d->tree.root, &slow);
	/* One slow pair does not clear the other pairs across the same link. */
	if (slow.count > 0)
		d->slow_rate = HOST_TREE_EQUAL * d->all.slowest;
	else if (source != target)
		d->slow_rate = HOST_TREE_EQUAL * fmin(slowest_ascent(&d->tree, from, to),
						      slowest_ascent(&d->tree, to, from));
	if (slow.count > NAMED)
		buf_addf(&slow.names, ", %d more", slow.count - NAMED);
	buf_addf(out, "%s ", units_show_bits(d->all.slowest).text);
	if (slow.count == 0)
		buf_addf(out, "from %s to %s", node_name(d, source != target ? source : from).text,
			 node_name(d, source != target ? target : to).text);
	else if (slow.is_irregular && slow.count > 1)
		buf_addf(out, "on the links of %s", buf_text(&slow.names));
	else if (slow.is_irregular)
		buf_addf(out, "between %s and the rest", buf_text(&slow.names));
	else
		buf_addf(out, "between the racks");
	buf_release(&slow.names);
}

static double share_of(const struct drawing *d, size_t segment)
{
	return d->links->segments[segment].bytes_per_s / d->index.sides[segment].count;
}

/* Pairs that are equally fast by themselves may still compete for a segment. */
static void describe_shared_link(struct drawing *d, struct buf *out)
{
	double least = d->all.slowest / HOST_TREE_EQUAL;
	size_t worst = d->index.count;

	for (size_t s = 0; s < d->index.count; s++) {
		double share = share_of(d, s);

		if (share < least) {
			least = share;
			worst = s;
		}
	}
	if (worst == d->index.count) {
		buf_addf(out, "no link is much slower than the others");
		return;
	}
	if (d->tree.nodes[d->tree.root].height > 1 && d->index.sides[worst].is_cut)
		d->slow_share = HOST_TREE_EQUAL * least;
	buf_addf(out, "%s%s, shared by %d hosts",
		 units_show_bits(d->links->segments[worst].bytes_per_s).text,
		 d->slow_share > 0 ? " between the racks" : "", d->index.sides[worst].count);
}

static void describe_relay(struct drawing *d, double bytes_per_s, struct buf *out)
{
	buf_addf(out, LINKS_RELAY " (%s)", units_show_bits(bytes_per_s).text);
	if (is_uneven(&d->all))
		d->slow_rate = HOST_TREE_EQUAL * bytes_per_s;
}

static void draw_bottleneck(struct drawing *d)
{
	const struct link_segment *relay = links_relay(d->links);
	bool has_fast_relay = relay && relay->bytes_per_s > HOST_TREE_EQUAL * d->all.slowest;
	SCOPED_BUF struct buf text = { 0 };

	if (relay && !has_fast_relay)
		describe_relay(d, relay->bytes_per_s, &text);
	else if (!relay && d->diagram->has_relay)
		buf_addf(&text, LINKS_RELAY);
	else if (isnan(d->all.slowest))
		buf_addf(&text, "unknown; find it with `dstrain probe`");
	else if (is_uneven(&d->all))
		describe_slow_link(d, &text);
	else if (d->all.has_unknown)
		buf_addf(&text, "unknown, because some links were not measured");
	else if (d->links->hosts == 2)
		buf_addf(&text, "%s between the hosts", units_show_bits(d->all.slowest).text);
	else
		describe_shared_link(d, &text);
	table_add_pair(&d->table, "bottleneck", "%s", buf_text(&text));
	if (has_fast_relay)
		table_add_pair(&d->table, "  note", "some pairs use " LINKS_RELAY);
}

static bool uses_bottleneck(const struct drawing *d, const int *ranks, int count)
{
	const int *host_of = d->diagram->host_of;

	for (size_t s = 0; s < d->index.count && d->slow_share > 0; s++) {
		bool sends = false, receives = false;

		if (d->index.sides[s].overlaps || !(share_of(d, s) < d->slow_share))
			continue;
		for (int i = 0; i < count; i++) {
			sends |= d->links->segments[s].from[host_of[ranks[i]]];
			receives |= d->links->segments[s].to[host_of[ranks[i]]];
		}
		if (sends && receives)
			return true;
	}
	return extremes_of(d, ranks, count, host_of).slowest < d->slow_rate;
}

static bool is_avoidable(const struct drawing *d)
{
	return d->slow_rate > 0 || d->slow_share > 0;
}

static const char *crossing(const struct drawing *d, const struct partition *groups)
{
	const int *ranks = groups->ranks;

	PARTITION_GROUPS (groups, g, ranks)
		if (uses_bottleneck(d, ranks, groups->sizes[g]))
			return "crosses the bottleneck";
	return "avoids the bottleneck";
}

/* True if a ring in the given order would leave a branch more than once. */
static bool is_scattered(const struct drawing *d)
{
	int hosts = (int)d->links->hosts;

	for (int n = d->tree.root + 1; n < d->tree.count; n++) {
		const struct host_node *node = &d->tree.nodes[n];
		int exits = 0;

		for (int i = node->first; i < node->first + node->count; i++)
			exits += !host_tree_contains(&d->tree, n, (d->tree.order[i] + 1) % hosts);
		if (exits > 1)
			return true;
	}
	return false;
}

static void draw_row(struct drawing *d, const struct pattern_row *row)
{
	const struct partition *groups = &row->groups;
	const int *ranks = groups->ranks;
	SCOPED_BUF struct buf text = { 0 }, mark = { 0 };

	PARTITION_GROUPS (groups, g, ranks) {
		buf_addf(&text, "%s", g ? " | " : "");
		if (is_cut(d, text.length >= ROW_LENGTH, groups->groups - g)) {
			buf_addf(&text, "and %d more groups", groups->groups - g);
			break;
		}
		add_names(d, ranks, groups->sizes[g], true, &text);
	}
	if (row->when && groups->groups && is_avoidable(d))
		buf_addf(&mark, " (%s)", crossing(d, groups));
	table_add(&d->table, "  %s", row->when ? row->when : rank_name(d, row->rank).text);
	table_add(&d->table, "%s%s", row->text ? row->text : buf_text(&text), buf_text(&mark));
}

static void draw_pattern(struct drawing *d, const char *label, const struct pattern *pattern)
{
	table_add_pair(&d->table, label, "%s", pattern->title);
	for (size_t i = 0; i < pattern->count; i++) {
		if (is_cut(d, i >= PATTERN_ROWS, pattern->count - i)) {
			table_add_pair(&d->table, "  ...", "and %zu more", pattern->count - i);
			return;
		}
		draw_row(d, &pattern->rows[i]);
	}
	if (pattern->keeps_order && is_avoidable(d) && is_scattered(d))
		table_add_pair(&d->table, "  note",
			       "to cross it less often, add --set sync.order=planned");
}

char *diagram_text(const struct diagram *diagram)
{
	struct drawing d = { .diagram = diagram,
			     .links = diagram->links,
			     .index = segment_index_new(diagram->links),
			     .table = { .align = "ll", .width = WIDTH } };
	struct buf out = { 0 };

	d.rates = segment_index_rates(&d.index);
	d.tree = host_tree_build(&d.index, d.rates);
	d.all = extremes_of(&d, d.tree.order, (int)d.links->hosts, NULL);
	draw_tree(&d);
	if (d.links->hosts > 1)
		draw_bottleneck(&d);
	if (diagram->pattern)
		draw_pattern(&d, "sync", diagram->pattern);
	if (diagram->faster)
		draw_pattern(&d, "fastest plan", diagram->faster);
	table_print(&d.table, &out);
	table_release(&d.table);
	host_tree_release(&d.tree);
	segment_index_release(&d.index);
	free(d.rates);
	return buf_take(&out);
}

void diagram_print(const struct diagram *diagram)
{
	SCOPED_FREE char *text = diagram_text(diagram);

	fputs(text, stdout);
}
