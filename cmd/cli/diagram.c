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
#include "lib/links/links.h"
#include "lib/links/rack_names.h"
#include "lib/links/racks.h"
#include "lib/links/segment_index.h"
#include "lib/plan/pattern.h"

enum {
	WIDTH = 71,	   /* leaves room for the prefix of the log */
	NAME_LENGTH = 26,  /* longer names lose their middle */
	GROUP_LENGTH = 28, /* a list of names ends once it is this long */
	ROW_LENGTH = 56,   /* likewise, a list of groups */
	RACK_ROWS = 6,
	PATTERN_ROWS = 8,
	NAMED = 3, /* racks or hosts behind the bottleneck */
};

static const double CLEARLY = 1.5; /* rates that differ by less count as equal */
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
	struct racks racks; /* of the hosts */
	struct extremes all;
	bool between_racks; /* the location of the bottleneck */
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
	return pairs->fastest > CLEARLY * pairs->slowest;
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

static struct units_text rack_name(const struct drawing *d, int rack)
{
	SCOPED_FREE char *name = rack_names_find(d->links, &d->racks, rack);

	return name ? short_name(name) : units_format("rack %d", rack + 1);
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

static void draw_rack(struct drawing *d, int rack, const int *hosts)
{
	struct extremes inside = extremes_of(d, hosts, d->racks.sizes[rack], NULL);
	SCOPED_BUF struct buf text = { 0 };

	add_names(d, hosts, d->racks.sizes[rack], false, &text);
	if (is_uneven(&inside))
		buf_addf(&text, " (%s to %s)", units_show_bits(inside.slowest).text,
			 units_show_bits(inside.fastest).text);
	else if (isfinite(inside.slowest))
		buf_addf(&text, " (%s%s)", units_show_bits(inside.slowest).text,
			 d->racks.count > 1 ? " inside" : "");
	table_add(&d->table, "  %s", d->racks.count > 1 ? rack_name(d, rack).text : "hosts");
	table_add(&d->table, "%s", buf_text(&text));
}

static void draw_racks(struct drawing *d)
{
	const int *hosts = d->racks.order;
	SCOPED_BUF struct buf text = { 0 };

	buf_addf(&text, "%zu host%s", d->links->hosts, d->links->hosts == 1 ? "" : "s");
	if (d->racks.count > 1)
		buf_addf(&text, " in %d racks", d->racks.count);
	if (d->all.rtt_s >= LONG_RTT_S)
		buf_addf(&text, ", round trips of up to %s", units_show_step(d->all.rtt_s).text);
	table_add_pair(&d->table, "network", "%s", buf_text(&text));
	for (int rack = 0; rack < d->racks.count; hosts += d->racks.sizes[rack++]) {
		if (is_cut(d, rack >= RACK_ROWS, d->racks.count - rack)) {
			table_add_pair(&d->table, "  ...", "and %d more racks",
				       d->racks.count - rack);
			return;
		}
		draw_rack(d, rack, hosts);
	}
}

/* Returns the segment that limits the slowest pair and all others across it, or -1. */
static int limiting_cut(const struct drawing *d)
{
	double least = CLEARLY * d->all.slowest;
	int found = -1;

	for (size_t s = 0; s < d->index.count; s++) {
		const struct link_segment *segment = &d->links->segments[s];

		if (d->index.sides[s].is_cut && segment->bytes_per_s < least &&
		    link_crosses(segment, d->all.from, d->all.to)) {
			least = segment->bytes_per_s;
			found = (int)s;
		}
	}
	return found;
}

/* Marks the members of the smaller sides of all segments like `cut`: racks, or else hosts. */
static void mark_slow(const struct drawing *d, int cut, bool *slow)
{
	const struct segment_side *sides = d->index.sides;

	for (size_t s = 0; s < d->index.count; s++) {
		bool is_half = 2 * (size_t)sides[s].count == d->links->hosts;

		if (!sides[s].is_cut || (sides[s].count > 1) != d->between_racks ||
		    (is_half && (int)s != cut) ||
		    !(d->links->segments[s].bytes_per_s < CLEARLY * d->all.slowest))
			continue;
		for (int i = 0; i < sides[s].count; i++)
			slow[d->between_racks ? d->racks.rack_of[sides[s].hosts[i]]
					      : sides[s].hosts[i]] = true;
	}
}

/* Names the racks or hosts behind the slow links. */
static void describe_cut(const struct drawing *d, int cut, struct buf *out)
{
	SCOPED_FREE bool *slow = xcalloc(d->links->hosts, sizeof(*slow));
	SCOPED_BUF struct buf names = { 0 };
	int all = d->between_racks ? d->racks.count : (int)d->links->hosts, count = 0;

	mark_slow(d, cut, slow);
	for (int i = 0; i < all; i++)
		if (slow[i] && count++ < NAMED)
			buf_addf(&names, "%s%s", count > 1 ? ", " : "",
				 d->between_racks ? rack_name(d, i).text : host_name(d, i).text);
	if (count > NAMED)
		buf_addf(&names, ", %d more", count - NAMED);
	if (count == all || all == 2)
		buf_addf(out, "between the %s", d->between_racks ? "racks" : "hosts");
	else
		buf_addf(out, "between %s and the rest", buf_text(&names));
}

static void describe_slow_link(struct drawing *d, struct buf *out)
{
	int from = d->racks.rack_of[d->all.from], to = d->racks.rack_of[d->all.to];
	int cut = d->links->hosts > 2 ? limiting_cut(d) : -1;
	bool is_host = cut >= 0 && d->index.sides[cut].count == 1;

	d->between_racks = from != to && !is_host;
	buf_addf(out, "%s ", units_show_bits(d->all.slowest).text);
	if (is_host || (d->between_racks && cut >= 0))
		describe_cut(d, cut, out);
	else if (d->between_racks)
		buf_addf(out, "from %s to %s", rack_name(d, from).text, rack_name(d, to).text);
	else
		buf_addf(out, "from %s to %s", host_name(d, d->all.from).text,
			 host_name(d, d->all.to).text);
}

/* Pairs that are equally fast by themselves may still compete for a segment. */
static void describe_shared_link(struct drawing *d, struct buf *out)
{
	double least = d->all.slowest / CLEARLY;
	size_t worst = d->index.count;

	for (size_t s = 0; s < d->index.count; s++) {
		double share = d->links->segments[s].bytes_per_s / d->index.sides[s].count;

		if (share < least) {
			least = share;
			worst = s;
		}
	}
	if (worst == d->index.count) {
		buf_addf(out, "no link is much slower than the others");
		return;
	}
	d->between_racks = d->racks.count > 1 && d->index.sides[worst].is_cut;
	buf_addf(out, "%s%s, shared by %d hosts",
		 units_show_bits(d->links->segments[worst].bytes_per_s).text,
		 d->between_racks ? " between the racks" : "", d->index.sides[worst].count);
}

static void draw_bottleneck(struct drawing *d)
{
	SCOPED_BUF struct buf text = { 0 };

	if (isnan(d->all.slowest))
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
}

/* Only groups that stay inside racks are certain to avoid the bottleneck. */
static const char *crossing(const struct drawing *d, const struct partition *groups)
{
	const int *ranks = groups->ranks, *host_of = d->diagram->host_of;
	const char *text = "avoids the bottleneck";

	PARTITION_GROUPS (groups, g, ranks) {
		bool spans = false;

		for (int i = 1; i < groups->sizes[g]; i++)
			spans |= d->racks.rack_of[host_of[ranks[i]]] !=
				 d->racks.rack_of[host_of[ranks[0]]];
		if (!spans)
			continue;
		if (extremes_of(d, ranks, groups->sizes[g], host_of).slowest <=
		    CLEARLY * d->all.slowest)
			return "crosses the bottleneck";
		text = "crosses racks";
	}
	return text;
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
	if (row->when && groups->groups && d->between_racks)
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
	if (pattern->keeps_order && d->between_racks &&
	    racks_are_split(d->racks.rack_of, (int)d->links->hosts, d->racks.count))
		table_add_pair(&d->table, "  note",
			       "to cross it less often, add --set sync.order=planned");
}

char *diagram_text(const struct diagram *diagram)
{
	struct drawing d = { .diagram = diagram,
			     .links = diagram->links,
			     .index = segment_index_new(diagram->links),
			     .racks = racks_of_hosts(diagram->links),
			     .table = { .align = "ll", .width = WIDTH } };
	struct buf out = { 0 };

	d.rates = segment_index_rates(&d.index);
	d.all = extremes_of(&d, d.racks.order, (int)d.links->hosts, NULL);
	draw_racks(&d);
	if (d.links->hosts > 1)
		draw_bottleneck(&d);
	if (diagram->pattern)
		draw_pattern(&d, "sync", diagram->pattern);
	if (diagram->faster)
		draw_pattern(&d, "fastest plan", diagram->faster);
	table_print(&d.table, &out);
	table_release(&d.table);
	racks_release(&d.racks);
	segment_index_release(&d.index);
	free(d.rates);
	return buf_take(&out);
}

void diagram_print(const struct diagram *diagram)
{
	SCOPED_FREE char *text = diagram_text(diagram);

	fputs(text, stdout);
}
