/*
 * Placement of a tensor on a group of ranks: Yuan et al., "OneFlow: redesign the distributed deep
 * learning framework from scratch", 2021, section 3.1. For changes of placement, see coll_convert.
 */
#ifndef DSTRAIN_LIB_CHECKPOINT_PLACEMENT_H
#define DSTRAIN_LIB_CHECKPOINT_PLACEMENT_H

#include <stddef.h>

enum placement_kind {
	PLACEMENT_BROADCAST, /* each member has the whole tensor */
	PLACEMENT_SPLIT,     /* each member has a slice (lib/base/slice.h) along one axis */
	PLACEMENT_PARTIAL    /* the tensor is the sum of the members' tensors */
};

/* Zeroed, it describes a whole tensor on one rank. */
struct placement {
	enum placement_kind kind;
	size_t member, members;
	size_t axis;
	/* The axis consists of this many equal sections that are split separately, such as the
	 * queries, keys and values of one matrix. 0 means 1. */
	size_t sections;
	size_t first, length; /* an explicit slice of the axis; length 0: that of `member` */
};

/* `count` runs of `length` elements; run i starts at first + i * stride in the whole tensor. A
 * member stores its runs without gaps. */
struct placement_ranges {
	size_t first, length, stride, count;
};

/* Returns the member's elements of a row-major tensor with the dimensions dim[rank]. */
struct placement_ranges placement_ranges(const struct placement *placement, const size_t *dim,
					 size_t rank);

#endif
