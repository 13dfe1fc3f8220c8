/* Finds racks. The search numbers the ranks in the order of their hosts' names. */
#include "lib/links/racks.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/links/links.h"
#include "lib/links/segment_index.h"
#include "lib/system/folder.h"

/* A host's neighbours are those that it reaches with this fraction of its best rate. */
static const double NEAR = 0.5;

/* Ranks behind the same segment, or on the same host. */
struct set {
	int *ranks; /* [count], ascending */
	int count;
};
struct sets {
	struct set *sets;
	size_t count;
};

static void sets_release(struct sets *sets)
{
	for (size_t i = 0; i < sets->count; i++)
		free(sets->sets[i].ranks);
	free(sets->sets);
	*sets = (struct sets){ 0 };
}

/* Takes ownership of the set. Neither a single rank nor all but one form a rack. */
static void sets_add(struct sets *sets, struct set set, int world)
{
	if (set.count < 2 || set.count > world - 2) {
		free(set.ranks);
		return;
	}
	ARRAY_APPEND(sets->sets, sets->count, set);
}

static struct set set_of_side(const bool *hosts, const int *host_of, int world)
{
	struct set set = { 0 };

	for (int rank = 0; rank < world; rank++)
		if (hosts[host_of[rank]])
			ARRAY_APPEND(set.ranks, set.count, rank);
	return set;
}

static int by_count(const void *left, const void *right)
{
	const struct set *a = left, *b = right;

	if (a->count != b->count)
		return a->count - b->count;
	for (int i = 0; i < a->count; i++)
		if (a->ranks[i] != b->ranks[i])
			return a->ranks[i] - b->ranks[i];
	return 0;
}

/* Sets of the ranks of each host. */
static struct sets sets_of_hosts(const int *host_of, int world)
{
	struct sets sets = { 0 };

	for (int rank = 0; rank < world;) {
		struct set set = { 0 };

		for (int host = host_of[rank]; rank < world && host_of[rank] == host; rank++)
			ARRAY_APPEND(set.ranks, set.count, rank);
		sets_add(&sets, set, world);
	}
	return sets;
}

/* Sets of ranks behind an uplink: all of one side, and none of the other. A host's own link is no
 * uplink. */
static struct sets sets_of_segments(const struct segment_index *index, const int *host_of,
				    int world)
{
	struct sets sets = { 0 };

	for (size_t s = 0; s < index->count; s++) {
		const struct link_segment *segment = &index->links->segments[s];

		if (index->sides[s].overlaps || index->sides[s].count == 1)
			continue;
		sets_add(&sets, set_of_side(segment->from, host_of, world), world);
		sets_add(&sets, set_of_side(segment->to, host_of, world), world);
	}
	return sets;
}

/* Marks the host and its neighbours in near[hosts]. */
static void find_neighbours(bool *near, const double *rates, size_t hosts, size_t host)
{
	double best = 0;

	for (size_t h = 0; h < hosts; h++)
		if (h != host)
			best = fmax(best, rates[host * hosts + h]);
	for (size_t h = 0; h < hosts; h++)
		near[h] = h == host || rates[host * hosts + h] > NEAR * best;
}

/* Sets of hosts that all have the same neighbours. One such set alone means only that the other
 * hosts are slow. The links must have no classes. */
static struct sets sets_of_rates(const struct segment_index *index, const int *host_of, int world)
{
	size_t hosts = index->links->hosts;
	SCOPED_FREE double *rates = segment_index_rates(index);
	SCOPED_FREE bool *near = xcalloc(hosts * hosts, sizeof(*near));
	struct sets sets = { 0 };

	for (size_t host = 0; host < hosts; host++)
		find_neighbours(near + host * hosts, rates, hosts, host);
	for (size_t first = 0; first < hosts; first++) {
		const bool *own = near + first * hosts;
		bool closed = true;

		for (size_t h = 0; h < hosts && closed; h++)
			closed = !own[h] ||
				 (h >= first && memcmp(own, near + h * hosts, hosts) == 0);
		if (closed)
			sets_add(&sets, set_of_side(own, host_of, world), world);
	}
	if (sets.count == 1)
		sets_release(&sets);
	return sets;
}

/* Returns the candidates for racks, smallest first. */
static struct sets find_sets(const struct segment_index *index, const int *host_of, int world)
{
	struct sets sets = sets_of_segments(index, host_of, world);

	if (sets.count == 0 && !index->links->class_of)
		sets = sets_of_rates(index, host_of, world);
	if (sets.count == 0)
		sets = sets_of_hosts(host_of, world);
	if (sets.count > 0)
		qsort(sets.sets, sets.count, sizeof(*sets.sets), by_count);
	return sets;
}

/* Moves the members of a set to the position of the first; earlier sets stay together unless they
 * overlap it partly. `position` [world] is the inverse of `order`. */
static void bring_together(int *order, int *position, const struct set *set, int world)
{
	int first = world, last = 0, members = 0;
	SCOPED_FREE int *moved = NULL;
	SCOPED_FREE bool *is_member = NULL;

	for (int i = 0; i < set->count; i++) {
		first = position[set->ranks[i]] < first ? position[set->ranks[i]] : first;
		last = position[set->ranks[i]] > last ? position[set->ranks[i]] : last;
	}
	if (last - first < set->count)
		return;
	is_member = xcalloc((size_t)world, sizeof(*is_member));
	moved = xcalloc((size_t)world, sizeof(*moved));
	for (int i = 0; i < set->count; i++)
		is_member[set->ranks[i]] = true;
	for (int i = first; i <= last; i++)
		moved[is_member[order[i]] ? first + members++ : i + set->count - members] =
			order[i];
	for (int i = first; i <= last; i++) {
		order[i] = moved[i];
		position[order[i]] = i;
	}
}

static bool is_free(const struct set *set, const int *label)
{
	for (int i = 0; i < set->count; i++)
		if (label[set->ranks[i]])
			return false;
	return true;
}

/* Racks are the smallest disjoint sets; the remaining ranks form one more. Fills order[world], and
 * gives the ranks of each rack a common value in the zeroed label[world]. */
static void divide(int *order, int *label, const struct sets *sets, int world)
{
	SCOPED_FREE int *position = xcalloc((size_t)world, sizeof(*position));
	struct set rest = { 0 };

	for (int i = 0; i < world; i++)
		order[i] = position[i] = i;
	for (size_t s = 0; s < sets->count && sets->sets[s].count <= world / 2; s++)
		bring_together(order, position, &sets->sets[s], world);
	for (size_t s = 0; s < sets->count; s++) {
		const struct set *set = &sets->sets[s];

		if (!is_free(set, label))
			continue;
		for (int i = 0; i < set->count; i++)
			label[set->ranks[i]] = (int)s + 1;
		bring_together(order, position, set, world);
	}
	for (int i = 0; i < world; i++)
		if (!label[i])
			ARRAY_APPEND(rest.ranks, rest.count, i);
	bring_together(order, position, &rest, world);
	free(rest.ranks);
}

struct named_rank {
	const char *host;
	int rank;
};

static int by_name(const void *left, const void *right)
{
	const struct named_rank *a = left, *b = right;
	int order = folder_compare(a->host, b->host);

	return order ? order : a->rank - b->rank;
}

struct racks racks_of_ranks(const struct segment_index *index, const int *host_of, int world)
{
	size_t count = (size_t)world;
	SCOPED_FREE struct named_rank *sorted = xcalloc(count, sizeof(*sorted));
	SCOPED_FREE int *hosts = xcalloc(count, sizeof(*hosts));
	SCOPED_FREE int *order = xcalloc(count, sizeof(*order));
	SCOPED_FREE int *label = xcalloc(count, sizeof(*label));
	SCOPED(sets_release) struct sets sets = { 0 };
	struct racks racks = { .order = xcalloc(count, sizeof(int)),
			       .sizes = xcalloc(count, sizeof(int)),
			       .rack_of = xcalloc(count, sizeof(int)) };

	for (int rank = 0; rank < world; rank++)
		sorted[rank] = (struct named_rank){ index->links->names[host_of[rank]], rank };
	qsort(sorted, count, sizeof(*sorted), by_name);
	for (int i = 0; i < world; i++)
		hosts[i] = host_of[sorted[i].rank];
	sets = find_sets(index, hosts, world);
	divide(order, label, &sets, world);
	for (int i = 0; i < world; i++) {
		if (i == 0 || label[order[i]] != label[order[i - 1]])
			racks.count++;
		racks.order[i] = sorted[order[i]].rank;
		racks.rack_of[racks.order[i]] = racks.count - 1;
		racks.sizes[racks.count - 1]++;
	}
	return racks;
}

struct racks racks_of_hosts(const struct links *links)
{
	SCOPED(segment_index_release) struct segment_index index = segment_index_new(links);
	SCOPED_FREE int *hosts = xcalloc(links->hosts, sizeof(*hosts));

	for (size_t h = 0; h < links->hosts; h++)
		hosts[h] = (int)h;
	return racks_of_ranks(&index, hosts, (int)links->hosts);
}

bool racks_are_split(const int *rack_of, int count, int racks)
{
	int runs = 1;

	for (int i = 1; i < count; i++)
		runs += rack_of[i] != rack_of[i - 1];
	return runs > racks;
}

void racks_sort_links(struct links *out, const struct links *links)
{
	SCOPED(racks_release) struct racks racks = racks_of_hosts(links);
	SCOPED_FREE const char **names = xcalloc(links->hosts, sizeof(*names));

	for (size_t i = 0; i < links->hosts; i++)
		names[i] = links->names[racks.order[i]];
	links_select(out, links, names, links->hosts, IGNORE_ERROR);
}

void racks_release(struct racks *racks)
{
	free(racks->order);
	free(racks->sizes);
	free(racks->rack_of);
	*racks = (struct racks){ 0 };
}
