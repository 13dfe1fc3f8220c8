/* Memory planning: arrays with disjoint lifetimes share memory. */
#ifndef DSTRAIN_RUNTIME_ARENA_H
#define DSTRAIN_RUNTIME_ARENA_H

#include <stddef.h>

struct arena_item {
	size_t bytes;
	size_t begin, end; /* first and last time step of its lifetime */
	size_t offset;	   /* output; a multiple of 64 */
};

/* Assigns offsets so that items with overlapping lifetimes do not overlap in memory, and returns
 * the total bytes. Places the largest item first, each at the lowest free offset. */
size_t arena_place(struct arena_item *items, size_t count);

#endif
