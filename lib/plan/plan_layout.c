/* Orders of the ranks: by racks and by rates. */
#include "lib/plan/plan_layout.h"

#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/links/links.h"
#include "lib/links/racks.h"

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

static struct partition host_groups(const int *order, const int *host_of, int world)
{
	struct partition hosts = { .ranks = xcalloc((size_t)world, sizeof(int)),
				   .sizes = xcalloc((size_t)world, sizeof(int)) };

	for (int i = 0; i < world; i++) {
		if (i == 0 || host_of[order[i]] != host_of[order[i - 1]])
			hosts.groups++;
		hosts.ranks[i] = order[i];
		hosts.sizes[hosts.groups - 1]++;
	}
	return hosts;
}

struct plan_layout plan_layout_new(const struct segment_index *index, const int *host_of, int world)
{
	struct racks racks = racks_of_ranks(index, host_of, world);
	struct plan_layout layout = { .world = world,
				      .racks = racks.count > 1 ? racks.count : 0,
				      .rack_of = racks.rack_of,
				      .rack = { racks.order, racks.sizes, racks.count },
				      .host = host_groups(racks.order, host_of, world),
				      .interleaved = xcalloc((size_t)world, sizeof(int)) };

	interleave(&layout);
	return layout;
}

int plan_layout_islands(const struct plan_layout *layout, const struct partition *islands[2])
{
	int count = 0;

	if (layout->racks == 0)
		return 0;
	if (layout->host.groups < layout->world)
		islands[count++] = &layout->host;
	if (layout->rack.groups < layout->host.groups)
		islands[count++] = &layout->rack;
	return count;
}

void plan_layout_release(struct plan_layout *layout)
{
	free(layout->rack_of);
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
