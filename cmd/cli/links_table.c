/* Prints measured links as tables and as a heat map. */
#include "cmd/cli/links_table.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/cli/output.h"
#include "lib/base/buf.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"
#include "lib/base/utf8.h"
#include "lib/links/links.h"

enum { SMALL = 3, NAMED = 6 };

#define LEAST_CHANGE 0.1

enum { SHADES = 10, LABEL = 16, CELL_MOST = 3 };

static const char ink[SHADES + 1] = "@%#*+=-:._";
/* Backgrounds of the terminal's 256 colours, from green to red. */
static const int colors[SHADES] = { 34, 70, 106, 142, 178, 172, 166, 160, 124, 88 };

static double mbit(double bytes_per_s)
{
	return bytes_per_s * 8e-6;
}

/* `streams` is NULL if the table has no such column. */
static void add_pair(struct table *table, const struct links *links, const int *streams, size_t at)
{
	size_t from = at / links->hosts, to = at % links->hosts;
	const struct link_pair *pair = links_pair(links, from, to);

	table_add(table, "%s", links->names[from]);
	table_add(table, "%s", links->names[to]);
	output_add_real(table, pair->rtt_s * 1e3, 3, "");
	output_add_real(table, mbit(pair->bytes_per_s), 1, "");
	output_add_real(table, pair->spread * 100, 1, "");
	if (streams)
		output_add_real(table, streams[at] ? (double)streams[at] : (double)NAN, 0, "");
}

static int by_rate(const void *a, const void *b)
{
	const struct link_pair *x = *(const struct link_pair *const *)a;
	const struct link_pair *y = *(const struct link_pair *const *)b;

	return (x->bytes_per_s > y->bytes_per_s) - (x->bytes_per_s < y->bytes_per_s);
}

/* Adds the slowest pair, the median and the fastest, of those that are known. */
static void add_extremes(struct table *table, const struct links *links, const int *streams)
{
	SCOPED_FREE const struct link_pair **pairs =
		xcalloc(links->hosts * links->hosts, sizeof(*pairs));
	size_t count = 0;

	for (size_t i = 0; i < links->hosts * links->hosts; i++)
		if (isfinite(links->pairs[i].bytes_per_s) && i % (links->hosts + 1) != 0)
			pairs[count++] = &links->pairs[i];
	qsort(pairs, count, sizeof(const struct link_pair *), by_rate);
	for (size_t i = 0; i < count; i++) {
		size_t at = (size_t)(pairs[i] - links->pairs);

		if (i == 0 || i == count / 2 || i + 1 == count)
			add_pair(table, links, streams, at);
	}
}

void links_table_pairs(const struct links *links, const int *streams, bool all)
{
	struct table table = { 0 };
	bool several = false;

	for (size_t i = 0; i < links->hosts * links->hosts; i++)
		several |= streams[i] > 1;
	table.align = several ? "llrrrr" : "llrrr";
	streams = several ? streams : NULL;
	table_head(&table, (const char *const[]){ "from", "to", "rtt ms", "Mbit/s", "+-%",
						  several ? "streams" : NULL, NULL });
	if (all || links->hosts <= SMALL) {
		for (size_t i = 0; i < links->hosts * links->hosts; i++)
			if (i % (links->hosts + 1) != 0)
				add_pair(&table, links, streams, i);
	} else {
		printf("the slowest, median and fastest pair (--verbose shows all):\n");
		add_extremes(&table, links, streams);
	}
	output_table(&table);
}

/* "h1 h2 and 14 more". */
static char *name_side(const struct links *links, const bool *side)
{
	SCOPED_BUF struct buf text = { 0 };
	size_t members = 0;

	for (size_t i = 0; i < links->hosts; i++) {
		if (side[i] && members < NAMED)
			buf_addf(&text, "%s%s", members ? " " : "", links->names[i]);
		members += side[i];
	}
	if (members == links->hosts)
		return xstrdup("all");
	if (members > NAMED)
		buf_addf(&text, " and %zu more", members - NAMED);
	return buf_take(&text);
}

static void print_segments(const struct links *links)
{
	struct table table = { .align = "lrrll" };

	table_head(&table,
		   (const char *const[]){ "shared segment", "Mbit/s", "+-%", "from", "to", NULL });
	for (size_t i = 0; i < links->segment_count; i++) {
		const struct link_segment *segment = &links->segments[i];
		SCOPED_FREE char *from = name_side(links, segment->from);
		SCOPED_FREE char *to = name_side(links, segment->to);

		table_add(&table, "%s", segment->name);
		output_add_real(&table, mbit(segment->bytes_per_s), 1, "");
		output_add_real(&table, segment->spread * 100, 1, "");
		table_add(&table, "%s", from);
		table_add(&table, "%s", to);
	}
	output_table(&table);
}

void links_table_segments(const struct links *links, bool complete, bool all)
{
	if (all && links->segment_count > 0)
		print_segments(links);
	if (!complete)
		printf("the search for shared bottlenecks is incomplete; raise the limits, "
		       "such as --seconds, or use idle hosts\n");
	else if (links->segment_count == 0)
		printf("no shared bottlenecks found\n");
}

static bool is_unsure(double rate, double spread)
{
	return isfinite(rate) && !(spread <= LINKS_PRECISION);
}

static void add_pair_json(struct json *list, const struct links *links, size_t at)
{
	struct json *entry = json_add_object(list, NULL);

	json_add_text(entry, "from", links->names[at / links->hosts]);
	json_add_text(entry, "to", links->names[at % links->hosts]);
}

struct json *links_unmeasured_json(const struct links *links, const int *streams)
{
	struct json *list = json_array_new();

	for (size_t i = 0; i < links->hosts * links->hosts; i++)
		if (i % (links->hosts + 1) != 0 && streams[i] == 0)
			add_pair_json(list, links, i);
	return list;
}

struct json *links_unsure_json(const struct links *links)
{
	struct json *list = json_array_new();

	for (size_t i = 0; i < links->hosts * links->hosts; i++)
		if (i % (links->hosts + 1) != 0 &&
		    is_unsure(links->pairs[i].bytes_per_s, links->pairs[i].spread))
			add_pair_json(list, links, i);
	for (size_t i = 0; i < links->segment_count; i++) {
		const struct link_segment *segment = &links->segments[i];

		if (is_unsure(segment->bytes_per_s, segment->spread))
			json_add_text(json_add_object(list, NULL), "segment", segment->name);
	}
	return list;
}

enum doubt { DOUBT_NONE, DOUBT_UNKNOWN, DOUBT_ESTIMATED, DOUBT_IMPRECISE };

static enum doubt doubt_of(const struct link_pair *pair, int streams)
{
	if (streams == 0)
		return isfinite(pair->bytes_per_s) ? DOUBT_ESTIMATED : DOUBT_UNKNOWN;
	return is_unsure(pair->bytes_per_s, pair->spread) ? DOUBT_IMPRECISE : DOUBT_NONE;
}

/* "h1 to h2, h1 to h3 and 14 more". */
static struct buf name_pairs(const struct links *links, const int *streams, enum doubt doubt)
{
	size_t hosts = links->hosts, pairs = 0;
	struct buf names = { 0 };

	for (size_t i = 0; i < hosts * hosts; i++)
		if (i % (hosts + 1) != 0 && doubt_of(&links->pairs[i], streams[i]) == doubt &&
		    pairs++ < NAMED)
			buf_addf(&names, "%s%s to %s", pairs > 1 ? ", " : "",
				 links->names[i / hosts], links->names[i % hosts]);
	if (pairs > NAMED)
		buf_addf(&names, " and %zu more", pairs - NAMED);
	return names;
}

static void print_names(const char *title, struct buf names)
{
	if (names.length)
		output_lines(stdout, "%s: %s\n", title, buf_text(&names));
	buf_release(&names);
}

void links_table_unsure(const struct links *links, const int *streams)
{
	SCOPED_BUF struct buf names = name_pairs(links, streams, DOUBT_IMPRECISE);
	size_t segments = 0;

	print_names("not measured (increase --seconds or --bytes)",
		    name_pairs(links, streams, DOUBT_UNKNOWN));
	print_names("inferred from the shared links", name_pairs(links, streams, DOUBT_ESTIMATED));
	for (size_t i = 0; i < links->segment_count; i++) {
		const struct link_segment *segment = &links->segments[i];

		if (is_unsure(segment->bytes_per_s, segment->spread) && segments++ < NAMED)
			buf_addf(&names, "%s%s", names.length ? ", " : "", segment->name);
	}
	if (segments > NAMED)
		buf_addf(&names, " and %zu more", segments - NAMED);
	if (names.length)
		output_lines(stdout,
			     "bandwidth is uncertain by more than %.0f %% (busy hosts or links, or "
			     "too low a --seconds limit): %s\n",
			     LINKS_PRECISION * 100, buf_text(&names));
}

void links_table_changes(const struct links *before, const struct links *links)
{
	SCOPED(table_release) struct table table = { .align = "lrrr" };
	size_t count;
	SCOPED_FREE struct links_change *changes =
		links_compare(before, links, LEAST_CHANGE, &count);

	table_head(&table, (const char *const[]){ "changed link", "old Mbit/s", "new Mbit/s",
						  "change %", NULL });
	for (size_t i = 0; i < count; i++) {
		const struct links_change *change = &changes[i];

		if (change->segment)
			table_add(&table, "%s", change->segment);
		else
			table_add(&table, "%s to %s", links->names[change->from],
				  links->names[change->to]);
		output_add_real(&table, mbit(change->before), 1, "");
		output_add_real(&table, mbit(change->after), 1, "");
		output_add_real(&table, (change->after / change->before - 1) * 100, 0, "");
	}
	if (count)
		output_table(&table);
	else
		printf("nothing has changed by more than %.0f %%\n", LEAST_CHANGE * 100);
}

struct json *links_changes_json(const struct links *before, const struct links *links)
{
	struct json *list = json_array_new();
	size_t count;
	SCOPED_FREE struct links_change *changes =
		links_compare(before, links, LEAST_CHANGE, &count);

	for (size_t i = 0; i < count; i++) {
		struct json *entry = json_add_object(list, NULL);

		if (changes[i].segment) {
			json_add_text(entry, "segment", changes[i].segment);
		} else {
			json_add_text(entry, "from", links->names[changes[i].from]);
			json_add_text(entry, "to", links->names[changes[i].to]);
		}
		json_add_real(entry, "before", changes[i].before);
		json_add_real(entry, "after", changes[i].after);
	}
	return list;
}

static double fastest(const struct links *links)
{
	double most = 0;

	for (size_t i = 0; i < links->hosts * links->hosts; i++)
		if (isfinite(links->pairs[i].bytes_per_s) && i % (links->hosts + 1) != 0)
			most = fmax(most, links->pairs[i].bytes_per_s);
	return most;
}

/* Each shade is slower than the one before by the square root of two, counted from the fastest
 * pair, so that noise is invisible and a slow rack stands out. */
static size_t shade_of(double rate, double most)
{
	/* A tolerance, so that equally fast pairs get the same shade. */
	double steps = 2 * log2(most / rate * 0.95);

	return steps <= 0 ? 0 : steps >= SHADES ? SHADES - 1 : (size_t)steps;
}

static void add_cell(struct buf *out, char letter, size_t shade, size_t cell, bool color)
{
	char text[CELL_MOST + 1];

	memset(text, letter, cell);
	text[cell] = '\0';
	if (color && shade < SHADES)
		buf_addf(out, "\033[48;5;%dm\033[30m%s\033[0m", colors[shade], text);
	else
		buf_addf(out, "%s", text);
}

static void add_head(const struct links *links, size_t cell, size_t label, struct buf *out)
{
	buf_addf(out, "%*s", (int)label + 5, "");
	for (size_t i = 1; i <= links->hosts; i++)
		buf_addf(out, "%*zu", (int)cell, cell == 1 ? i % 10 : i % 100);
	buf_addf(out, "\n");
}

static void heat_map_add_row(const struct links *links, size_t from, double most, size_t cell,
			     size_t label, bool color, struct buf *out)
{
	size_t start = out->length;

	buf_addf(out, "%3zu %-*.*s ", from + 1, (int)label, (int)label, links->names[from]);
	utf8_mask_controls(out->data + start);
	for (size_t to = 0; to < links->hosts; to++) {
		double rate = links_pair(links, from, to)->bytes_per_s;
		size_t shade = isfinite(rate) && from != to ? shade_of(rate, most) : SHADES;

		add_cell(out,
			 from == to	  ? '\\'
			 : shade < SHADES ? ink[shade]
					  : '?',
			 shade, cell, color);
	}
	buf_addf(out, "\n");
}

/* Adds the shades in use, with the lowest rate of each. */
static void add_legend(const struct links *links, double most, bool color, struct buf *out)
{
	bool used[SHADES] = { false };
	int shown = 0;

	for (size_t i = 0; i < links->hosts * links->hosts; i++)
		if (isfinite(links->pairs[i].bytes_per_s) && i % (links->hosts + 1) != 0)
			used[shade_of(links->pairs[i].bytes_per_s, most)] = true;
	buf_addf(out, "rows send, columns receive; minimum Mbit/s:");
	for (size_t i = 0; i < SHADES; i++) {
		if (!used[i])
			continue;
		buf_addf(out, shown++ % 7 == 3 ? "\n  " : "  ");
		add_cell(out, ink[i], i, 2, color);
		if (i + 1 == SHADES)
			buf_addf(out, " 0");
		else
			buf_addf(out, " %.3g", 0.95 * most / pow(2, (double)(i + 1) / 2) * 8e-6);
	}
	buf_addf(out, "\n");
}

void heat_map_print(const struct links *links, size_t width, bool color, struct buf *out)
{
	double most = fastest(links);
	size_t label = 0, cell = CELL_MOST;

	if (most == 0)
		return;
	for (size_t i = 0; i < links->hosts; i++)
		if (strlen(links->names[i]) > label)
			label = strlen(links->names[i]);
	if (label > LABEL)
		label = LABEL;
	while (cell > 1 && label + 5 + cell * links->hosts >= width)
		cell--;
	add_head(links, cell, label, out);
	for (size_t i = 0; i < links->hosts; i++)
		heat_map_add_row(links, i, most, cell, label, color, out);
	add_legend(links, most, color, out);
}
