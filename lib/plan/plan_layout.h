/* Rank orderings for the planner: by rack and by the rates between hosts. Pure. */
#ifndef DSTRAIN_LIB_PLAN_PLAN_LAYOUT_H
#define DSTRAIN_LIB_PLAN_PLAN_LAYOUT_H

#include "lib/plan/groups.h"

struct links;
struct segment_index;

struct plan_layout {
	int world;
	int racks;	       /* 0: none found */
	int *rack_of;	       /* [world] */
	int *interleaved;      /* [world] one of each rack in turn */
	struct partition rack; /* the racks as groups, or one group; its ranks are in rack order */
	struct partition host; /* the hosts as groups, in the same order */
};

struct plan_layout plan_layout_new(const struct segment_index *index, const int *host_of,
				   int world);
/* Lists the distinct ways to divide the ranks into islands: by host, and by rack. Returns their
 * number. */
int plan_layout_islands(const struct plan_layout *layout, const struct partition *islands[2]);
void plan_layout_release(struct plan_layout *layout);

/* Reorders a ring greedily from its first rank. The next rank is the one with the fastest link;
 * near ties go to the lowest latency. `rates` are those of segment_index_rates. */
void plan_greedy_order(int *order, const struct links *links, const double *rates,
		       const int *host_of, int world);

#endif
