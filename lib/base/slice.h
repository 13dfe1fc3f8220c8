/* Divides vectors, batches and datasets into nearly equal slices. */
#ifndef DSTRAIN_LIB_BASE_SLICE_H
#define DSTRAIN_LIB_BASE_SLICE_H

#include <stddef.h>

/* Returns the start of slice i when `count` elements are cut into n slices. The first count % n
 * slices have one extra element. */
size_t slice_start(size_t count, size_t n, size_t i, size_t *length);
/* Returns the index of the slice that contains element `at`. */
size_t slice_at(size_t count, size_t n, size_t at);

/* Number of pieces of at most `most` elements. */
static inline size_t slice_pieces(size_t count, size_t most)
{
	return (count + most - 1) / most;
}

/* Rounds `count` up to a multiple of `step`. */
static inline size_t slice_round_up(size_t count, size_t step)
{
	return slice_pieces(count, step) * step;
}

#endif
