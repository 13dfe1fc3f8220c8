/* Links of a network: rates of host pairs, and the segments that flows share. */
#include "lib/links/links.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"

const struct link_host link_host_unknown = { NAN, NAN, NAN, NAN, NAN, NAN };

void links_init_classes(struct links *links, const char *const *names, size_t hosts,
			const size_t *class_of)
{
	*links = (struct links){ .hosts = hosts,
				 .names = xcalloc(hosts, sizeof(*links->names)),
				 .classes = class_of ? 0 : hosts,
				 .class_of = class_of ? xcalloc(hosts, sizeof(*class_of)) : NULL,
				 .machines = xcalloc(hosts, sizeof(*links->machines)) };
	for (size_t i = 0; i < hosts; i++) {
		links->names[i] = xstrdup(names[i]);
		links->machines[i] = link_host_unknown;
	}
	for (size_t i = 0; class_of && i < hosts; i++) {
		links->class_of[i] = class_of[i];
		if (class_of[i] >= links->classes)
			links->classes = class_of[i] + 1;
	}
	links->pairs = xcalloc(links_cells(links), sizeof(*links->pairs));
	for (size_t i = 0; i < links_cells(links); i++)
		links->pairs[i] = (struct link_pair){ NAN, NAN, NAN, NAN };
}

void links_init(struct links *links, const char *const *names, size_t hosts)
{
	links_init_classes(links, names, hosts, NULL);
}

static void links_copy_segment(struct links *to, const struct link_segment *from)
{
	struct link_segment *segment = links_add_segment(to, from->name, from->bytes_per_s);

	segment->spread = from->spread;
	memcpy(segment->from, from->from, to->hosts * sizeof(*from->from));
	memcpy(segment->to, from->to, to->hosts * sizeof(*from->to));
}

void links_copy(struct links *to, const struct links *from)
{
	links_init_classes(to, (const char *const *)from->names, from->hosts, from->class_of);
	to->incomplete = from->incomplete;
	memcpy(to->pairs, from->pairs, links_cells(from) * sizeof(*from->pairs));
	for (size_t i = 0; i < from->hosts; i++)
		to->machines[i] = from->machines[i];
	for (size_t i = 0; i < from->segment_count; i++)
		links_copy_segment(to, &from->segments[i]);
	if (from->compute_s) {
		to->compute_s = xcalloc(from->hosts, sizeof(*to->compute_s));
		memcpy(to->compute_s, from->compute_s, from->hosts * sizeof(*to->compute_s));
	}
}

void links_release(struct links *links)
{
	while (links->segment_count)
		links_drop_segment(links, links->segment_count - 1);
	texts_free(links->names, links->hosts);
	free(links->class_of);
	free(links->pairs);
	free(links->segments);
	free(links->compute_s);
	free(links->machines);
	*links = (struct links){ 0 };
}

struct link_segment *links_add_segment(struct links *links, const char *name, double bytes_per_s)
{
	struct link_segment *segment;

	links->segments = xgrow(links->segments, links->segment_count, sizeof(*links->segments));
	segment = &links->segments[links->segment_count++];
	*segment = (struct link_segment){ .name = xstrdup(name),
					  .bytes_per_s = bytes_per_s,
					  .spread = NAN,
					  .from = xcalloc(links->hosts, sizeof(bool)),
					  .to = xcalloc(links->hosts, sizeof(bool)) };
	return segment;
}

void links_drop_segment(struct links *links, size_t number)
{
	struct link_segment *segment = &links->segments[number];

	free(segment->name);
	free(segment->from);
	free(segment->to);
	memmove(segment, segment + 1, (--links->segment_count - number) * sizeof(*segment));
}

double links_rate(const struct links *links, size_t from, size_t to)
{
	double rate = links_pair(links, from, to)->bytes_per_s;

	for (size_t i = 0; i < links->segment_count; i++)
		if (link_crosses(&links->segments[i], from, to))
			rate = fmin(rate, links->segments[i].bytes_per_s); /* NAN loses */
	return rate;
}

size_t links_slowest(const struct links *links, size_t from)
{
	size_t slowest = links->hosts;
	SCOPED_FREE bool *seen = xcalloc(links->classes, sizeof(*seen));
	double least = INFINITY;

	for (size_t to = 0; to < links->hosts; to++) {
		double rate;

		if (to == from || seen[links_class(links, to)])
			continue;
		seen[links_class(links, to)] = true;
		rate = links_rate(links, from, to);
		if (rate < least) {
			least = rate;
			slowest = to;
		}
	}
	return slowest;
}

bool links_have_any_rate(const struct links *links)
{
	for (size_t from = 0; from < links->hosts; from++)
		if (links_slowest(links, from) < links->hosts)
			return true;
	return false;
}

size_t links_find(const struct links *links, const char *name)
{
	size_t i = 0;

	while (i < links->hosts && strcmp(links->names[i], name) != 0)
		i++;
	return i;
}

static bool segment_is_crossed(const struct link_segment *segment, size_t hosts)
{
	for (size_t from = 0; from < hosts; from++)
		for (size_t to = 0; segment->from[from] && to < hosts; to++)
			if (link_crosses(segment, from, to))
				return true;
	return false;
}

/* Copies `old` for the chosen hosts; drops it if none of their pairs crosses it. */
static void select_segment(struct links *out, const struct link_segment *old, const size_t *chosen)
{
	struct link_segment *segment = links_add_segment(out, old->name, old->bytes_per_s);

	segment->spread = old->spread;
	for (size_t i = 0; i < out->hosts; i++) {
		segment->from[i] = old->from[chosen[i]];
		segment->to[i] = old->to[chosen[i]];
	}
	if (!segment_is_crossed(segment, out->hosts))
		links_drop_segment(out, out->segment_count - 1);
}

static void select_pairs(struct links *out, const struct links *links, const char *const *names,
			 const size_t *chosen, size_t hosts)
{
	SCOPED_FREE size_t *class_of = links->class_of ? xcalloc(hosts, sizeof(*class_of)) : NULL;

	for (size_t i = 0; class_of && i < hosts; i++)
		class_of[i] = links->class_of[chosen[i]];
	links_init_classes(out, names, hosts, class_of);
	for (size_t i = 0; i < hosts; i++)
		for (size_t j = 0; j < hosts; j++)
			*links_pair(out, i, j) = *links_pair(links, chosen[i], chosen[j]);
}

int links_select(struct links *out, const struct links *links, const char *const *names,
		 size_t hosts, struct error *err)
{
	SCOPED_FREE size_t *chosen = xcalloc(hosts, sizeof(*chosen));

	for (size_t i = 0; i < hosts; i++) {
		chosen[i] = links_find(links, names[i]);
		if (chosen[i] == links->hosts) {
			return error_set(err,
					 "no link measurements for host '%s'; run `dstrain probe` "
					 "to measure its links",
					 names[i]);
		}
	}
	select_pairs(out, links, names, chosen, hosts);
	out->incomplete = links->incomplete;
	for (size_t i = 0; i < links->segment_count; i++)
		select_segment(out, &links->segments[i], chosen);
	for (size_t i = 0; i < hosts; i++)
		out->machines[i] = links->machines[chosen[i]];
	if (links->compute_s) {
		out->compute_s = xcalloc(hosts, sizeof(*out->compute_s));
		for (size_t i = 0; i < hosts; i++)
			out->compute_s[i] = links->compute_s[chosen[i]];
	}
	return 0;
}

struct comparison {
	struct links_change *changes;
	size_t count;
	double least;
};

static void compare_rates(struct comparison *c, size_t from, size_t to, const char *segment,
			  double before, double after)
{
	bool same = isnan(before) ? isnan(after) : fabs(after - before) <= c->least * before;

	if (same)
		return;
	ARRAY_APPEND(c->changes, c->count,
		     (struct links_change){ from, to, segment, before, after });
}

/* Capacity of the first segment of that name; NAN: none. */
static double segment_rate(const struct links *links, const char *name)
{
	for (size_t i = 0; i < links->segment_count; i++)
		if (strcmp(links->segments[i].name, name) == 0)
			return links->segments[i].bytes_per_s;
	return NAN;
}

/* Size of a change, up or down; added and removed links come first. */
static double change_size(const struct links_change *change)
{
	double size = fabs(log(change->after / change->before));

	return isnan(size) ? INFINITY : size;
}

/* Greatest first; then by name and number, for a deterministic order. */
static int by_size(const void *left, const void *right)
{
	const struct links_change *a = left, *b = right;
	double x = change_size(a), y = change_size(b);

	if (x != y)
		return x > y ? -1 : 1;
	if (!a->segment != !b->segment)
		return a->segment ? -1 : 1;
	if (a->segment)
		return strcmp(a->segment, b->segment);
	if (a->from != b->from)
		return a->from < b->from ? -1 : 1;
	return a->to < b->to ? -1 : a->to > b->to;
}

struct links_change *links_compare(const struct links *before, const struct links *after,
				   double least, size_t *count)
{
	struct comparison c = { .least = least };
	SCOPED_FREE size_t *old = xcalloc(after->hosts, sizeof(*old));

	for (size_t i = 0; i < after->hosts; i++)
		old[i] = links_find(before, after->names[i]);
	for (size_t i = 0; i < after->hosts; i++)
		for (size_t j = 0; j < after->hosts; j++)
			if (old[i] < before->hosts && old[j] < before->hosts)
				compare_rates(&c, i, j, NULL,
					      links_pair(before, old[i], old[j])->bytes_per_s,
					      links_pair(after, i, j)->bytes_per_s);
	for (size_t i = 0; i < after->segment_count; i++)
		compare_rates(&c, 0, 0, after->segments[i].name,
			      segment_rate(before, after->segments[i].name),
			      after->segments[i].bytes_per_s);
	for (size_t i = 0; i < before->segment_count; i++)
		if (isnan(segment_rate(after, before->segments[i].name)))
			compare_rates(&c, 0, 0, before->segments[i].name,
				      before->segments[i].bytes_per_s, NAN);
	if (c.count > 0)
		qsort(c.changes, c.count, sizeof(*c.changes), by_size);
	*count = c.count;
	return c.changes;
}

void links_script_release(struct links_script *script)
{
	free(script->events);
	free(script->slots);
	*script = (struct links_script){ 0 };
}
