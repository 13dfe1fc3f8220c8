/* Lists the segments of each host. */
#include "lib/links/segment_index.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/links/host_classes.h"
#include "lib/links/links.h"

/* First index from `at` that has the value, or `hosts`. A side consists of a few long runs. */
static size_t run_end(const bool *side, size_t at, size_t hosts, bool value)
{
	const bool *found = memchr(side + at, value ? 1 : 0, hosts - at);

	return found ? (size_t)(found - side) : hosts;
}

/* Counts the hosts of a side, and stores them in `members` unless that is NULL. */
static int list_members(const bool *side, size_t hosts, int *members)
{
	size_t at = 0, count = 0;

	while ((at = run_end(side, at, hosts, true)) < hosts) {
		size_t end = run_end(side, at, hosts, false);

		for (size_t i = 0; members && i < end - at; i++)
			members[count + i] = (int)(at + i);
		count += end - at;
		at = end;
	}
	return (int)count;
}

static struct segment_side smaller_side(const struct link_segment *segment, size_t hosts)
{
	int senders = list_members(segment->from, hosts, NULL), shared = 0;
	int receivers = list_members(segment->to, hosts, NULL);
	struct segment_side side = { .receives = receivers < senders };

	side.count = side.receives ? receivers : senders;
	side.hosts = xcalloc((size_t)side.count, sizeof(*side.hosts));
	list_members(side.receives ? segment->to : segment->from, hosts, side.hosts);
	for (int i = 0; i < side.count; i++)
		shared += segment->from[side.hosts[i]] && segment->to[side.hosts[i]];
	side.overlaps = shared > 0;
	side.is_cut = senders + receivers - shared == (int)hosts && (!shared || side.count == 1);
	return side;
}

struct segment_index segment_index_new(const struct links *links)
{
	size_t lists = 2 * links->hosts, count = links->segment_count;
	struct segment_side *sides = xcalloc(count, sizeof(*sides));
	int *start = xcalloc(lists + 2, sizeof(*start)), *list;

	for (size_t s = 0; s < count; s++) {
		sides[s] = smaller_side(&links->segments[s], links->hosts);
		for (int i = 0; i < sides[s].count; i++)
			start[2 * sides[s].hosts[i] + sides[s].receives + 2]++;
	}
	for (size_t i = 2; i < lists + 2; i++)
		start[i] += start[i - 1];
	list = xcalloc((size_t)start[lists + 1], sizeof(*list));
	for (size_t s = 0; s < count; s++)
		for (int i = 0; i < sides[s].count; i++)
			list[start[2 * sides[s].hosts[i] + sides[s].receives + 1]++] = (int)s;
	return (struct segment_index){ links, sides, start, list, count };
}

void segment_index_release(struct segment_index *index)
{
	for (size_t s = 0; s < index->count; s++)
		free(index->sides[s].hosts);
	free(index->sides);
	free(index->start);
	free(index->list);
}

/* Appends the segments of one list that the pair crosses. */
static int add_crossed(const struct segment_index *index, size_t list, size_t from, size_t to,
		       int *crossed)
{
	int count = 0;

	for (int i = index->start[list]; i < index->start[list + 1]; i++) {
		int s = index->list[i];
		bool is_port = index->sides[s].is_cut && index->sides[s].count == 1;

		if (is_port || link_crosses(&index->links->segments[s], from, to))
			crossed[count++] = s;
	}
	return count;
}

int segment_index_path(const struct segment_index *index, size_t from, size_t to, int *crossed)
{
	int count;

	if (from == to)
		return 0;
	count = add_crossed(index, 2 * from, from, to, crossed);
	return count + add_crossed(index, 2 * to + 1, from, to, crossed + count);
}

double *segment_index_rates(const struct segment_index *index)
{
	const struct links *links = index->links;
	double *rates = xcalloc(links_cells(links), sizeof(*rates));
	SCOPED_FREE int *crossed = xcalloc(index->count, sizeof(*crossed));
	SCOPED(host_classes_release) struct host_classes all = host_classes_new(links);

	for (size_t h = 0; h < links->hosts; h++) {
		host_classes_add(&all, h);
		rates[links_cell(links, h, h)] =
			fmin(links_pair(links, h, h)->bytes_per_s, INFINITY); /* NAN loses */
	}
	for (size_t a = 0; a < all.count; a++)
		for (size_t b = 0; b < all.count; b++) {
			size_t from = all.entries[a].first, to;
			double rate;

			if (host_classes_pairs(&all, a, b, &to) == 0)
				continue;
			rate = links_pair(links, from, to)->bytes_per_s;
			for (int i = segment_index_path(index, from, to, crossed); i-- > 0;)
				rate = fmin(rate, links->segments[crossed[i]].bytes_per_s);
			rates[links_cell(links, from, to)] = rate;
		}
	return rates;
}

double *links_rates(const struct links *links)
{
	SCOPED(segment_index_release) struct segment_index index = segment_index_new(links);

	return segment_index_rates(&index);
}

bool links_have_all_rates(const struct links *links)
{
	SCOPED_FREE double *rates = links_rates(links);
	bool all = links->hosts > 1;

	for (size_t from = 0; from < links->hosts; from++)
		for (size_t to = 0; to < links->hosts; to++)
			all &= from == to || rates[links_cell(links, from, to)] > 0;
	return all;
}
