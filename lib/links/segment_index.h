/* Finds the segments that a pair of hosts crosses without visiting all segments. Each segment is
 * listed under the hosts of its smaller side, so that a host has only a few. */
#ifndef DSTRAIN_LIB_LINKS_SEGMENT_INDEX_H
#define DSTRAIN_LIB_LINKS_SEGMENT_INDEX_H

#include <stdbool.h>
#include <stddef.h>

struct links;

/* The smaller side of a segment. */
struct segment_side {
	int *hosts; /* [count], ascending */
	int count;
	bool receives; /* this side is `to` */
	bool overlaps; /* a host is on both sides */
	bool is_cut;   /* exactly the pairs between this side and all other hosts cross it */
};

struct segment_index {
	const struct links *links;
	struct segment_side *sides; /* [segments] */
	/* Host h is a sender of the segments from list[start[2 * h]], and a receiver of those from
	 * list[start[2 * h + 1]] up to list[start[2 * h + 2]]. */
	int *start, *list;
	size_t count; /* segments */
};

/* Borrows `links`, whose rates may change later, but not the members of its segments. */
struct segment_index segment_index_new(const struct links *links);
void segment_index_release(struct segment_index *index);

/* Fills `crossed` [segments] with the segments that the pair crosses. Returns their number. */
int segment_index_path(const struct segment_index *index, size_t from, size_t to, int *crossed);
/* Returns links_rate of all pairs, indexed by links_cell; INFINITY within a host unless the links
 * have a rate for it. Caller frees. */
double *segment_index_rates(const struct segment_index *index);
double *links_rates(const struct links *links); /* the same, with a temporary index */
/* True if the rate between any two different hosts is known; false for a single host. */
bool links_have_all_rates(const struct links *links);

#endif
