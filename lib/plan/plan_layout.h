/* Orders and divisions of the ranks for the planner, from the tree of hosts. Pure. */
#ifndef DSTRAIN_LIB_PLAN_PLAN_LAYOUT_H
#define DSTRAIN_LIB_PLAN_PLAN_LAYOUT_H

#include "lib/plan/groups.h"

struct links;
struct segment_index;

struct plan_layout {
	int world;
	int racks;	       /* 0: none found */
	int *interleaved;      /* [world] one of each rack in turn */
	struct partition host; /* the hosts as groups, in the order of the tree */
	/* The racks and the lone hosts, in the same order. Without racks, hosts with several ranks
	 * take their role; otherwise there is one group. */
	struct partition rack;
	/*
	 * [divisions] distinct partitions, none into single ranks or one group. The first `levels`
	 * are those of the tree: nested, finest first, and in the same order. The others are the
	 * islands that remain without the slowest links.
	 */
	struct partition *division;
	int levels, divisions;
};

/* `rates` are those of segment_index_rates. */
struct plan_layout plan_layout_new(const struct segment_index *index, const double *rates,
				   const int *host_of, int world);
/* Sets group_of[world] to the number of each rank's group. */
void plan_layout_label(const struct partition *groups, int *group_of);
/* True if the ranks of some branch are not consecutive. */
bool plan_layout_is_scattered(const struct plan_layout *layout);
void plan_layout_release(struct plan_layout *layout);

/* Reorders a ring greedily from its first rank. The next rank is the one with the fastest link;
 * near ties go to the lowest latency. `rates` are those of segment_index_rates. */
void plan_greedy_order(int *order, const struct links *links, const double *rates,
		       const int *host_of, int world);

#endif
