/* Orders of the ranks: by racks, derived from the small sides of segments, and by rates. */
#include "lib/plan/plan_layout.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/links/links.h"
#include "lib/links/segment_index.h"

/* Rates within this factor count as equal for a ring. */
static const double SAME = 0.9;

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
}

static void set_add(struct set *set, int rank)
{
	set->ranks = xgrow(set->ranks, (size_t)set->count, sizeof(*set->ranks));
	set->ranks[set->count++] = rank;
}

/* A single rank, or more than half of all, do not form a rack. */
static bool may_be_rack(const struct set *set, int world)
{
	return set->count >= 2 && set->count <= world / 2;
}

/* Takes ownership of the set. */
static void sets_add(struct sets *sets, struct set set, int world)
{
	if (!may_be_rack(&set, world)) {
		free(set.ranks);
		return;
	}
	sets->sets = xgrow(sets->sets, sets->count, sizeof(*sets->sets));
	sets->sets[sets->count++] = set;
}

static struct set set_of_side(const bool *hosts, const int *host_of, int world)
{
	struct set set = { 0 };

	for (int rank = 0; rank < world; rank++)
		if (hosts[host_of[rank]])
			set_add(&set, rank);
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

/* Returns one set for each host. */
static struct sets sets_of_hosts(size_t count, const int *host_of, int world)
{
	struct sets hosts = { xcalloc(count, sizeof(*hosts.sets)), count };

	for (int rank = 0; rank < world; rank++)
		set_add(&hosts.sets[host_of[rank]], rank);
	return hosts;
}

static struct set set_copy(const struct set *set)
{
	struct set copy = { 0 };

	for (int i = 0; i < set->count; i++)
		set_add(&copy, set->ranks[i]);
	return copy;
}

/* Sets of ranks behind an uplink, smallest first: all of one side, and none of the other. */
static struct sets sets_of_segments(const struct segment_index *index, const struct sets *hosts,
				    const int *host_of, int world)
{
	struct sets sets = { 0 };

	for (size_t s = 0; s < index->count; s++) {
		const struct link_segment *segment = &index->links->segments[s];
		const struct segment_side *side = &index->sides[s];
		const bool *inner = side->receives ? segment->to : segment->from;
		const bool *outer = side->receives ? segment->from : segment->to;
		struct set set;

		if (side->overlaps)
			continue;
		set = side->count == 1 ? set_copy(&hosts->sets[side->hosts[0]])
				       : set_of_side(inner, host_of, world);
		if (!side->is_cut || world - set.count <= world / 2)
			sets_add(&sets, set_of_side(outer, host_of, world), world);
		sets_add(&sets, set, world);
	}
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

static void bring_all_together(struct plan_layout *layout, int *position, const struct sets *sets)
{
	for (size_t s = 0; s < sets->count; s++)
		if (may_be_rack(&sets->sets[s], layout->world))
			bring_together(layout->major, position, &sets->sets[s], layout->world);
}

/* Makes a rack of the set, unless one of its ranks is in a rack already. */
static void add_rack(struct plan_layout *layout, int *position, const struct set *set)
{
	for (int i = 0; i < set->count; i++)
		if (layout->rack_of[set->ranks[i]] >= 0)
			return;
	for (int i = 0; i < set->count; i++)
		layout->rack_of[set->ranks[i]] = layout->racks;
	layout->racks++;
	bring_together(layout->major, position, set, layout->world);
}

/* Racks are the smallest disjoint sets; the remaining ranks form one more. */
static void find_racks(struct plan_layout *layout, int *position, const struct sets *sets)
{
	struct set rest = { 0 };

	for (int i = 0; i < layout->world; i++)
		layout->rack_of[i] = -1;
	for (size_t s = 0; s < sets->count; s++)
		if (may_be_rack(&sets->sets[s], layout->world))
			add_rack(layout, position, &sets->sets[s]);
	for (int i = 0; i < layout->world; i++)
		if (layout->rack_of[i] < 0)
			set_add(&rest, i);
	if (rest.count > 0)
		add_rack(layout, position, &rest);
	if (rest.count == layout->world)
		layout->racks = 0;
	free(rest.ranks);
}

/* The racks as groups, in the order of `major`. */
static struct partition rack_groups(const struct plan_layout *layout)
{
	struct partition racks = partition_flat(layout->world, layout->major);

	racks.sizes = xrealloc(racks.sizes, (size_t)layout->racks, sizeof(int));
	memset(racks.sizes, 0, (size_t)layout->racks * sizeof(int));
	racks.groups = 0;
	for (int i = 0; i < layout->world; i++) {
		bool same = i > 0 && layout->rack_of[layout->major[i]] ==
					     layout->rack_of[layout->major[i - 1]];

		racks.groups += !same;
		racks.sizes[racks.groups - 1]++;
	}
	return racks;
}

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

struct plan_layout plan_layout_new(const struct segment_index *index, const int *host_of, int world)
{
	struct plan_layout layout = { .world = world,
				      .rack_of = xcalloc((size_t)world, sizeof(int)),
				      .major = xcalloc((size_t)world, sizeof(int)),
				      .interleaved = xcalloc((size_t)world, sizeof(int)) };
	struct sets hosts = sets_of_hosts(index->links->hosts, host_of, world);
	struct sets segments = sets_of_segments(index, &hosts, host_of, world);
	SCOPED_FREE int *position = xcalloc((size_t)world, sizeof(*position));

	for (int i = 0; i < world; i++)
		layout.major[i] = position[i] = i;
	bring_all_together(&layout, position, &hosts);
	bring_all_together(&layout, position, &segments);
	find_racks(&layout, position, segments.count > 0 ? &segments : &hosts);
	if (layout.racks > 0) {
		layout.rack = rack_groups(&layout);
		interleave(&layout);
	}
	sets_release(&hosts);
	sets_release(&segments);
	return layout;
}

void plan_layout_release(struct plan_layout *layout)
{
	free(layout->rack_of);
	free(layout->major);
	free(layout->interleaved);
	partition_release(&layout->rack);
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
	for (int i = 0; i < world; i++)
		order[i] = i;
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
