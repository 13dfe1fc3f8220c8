/*
 * Exact top-k selection by magnitude. Uses histograms of the bit patterns of |x|, which sort
 * like the magnitudes, including denormals. Ties go to the lowest indices.
 */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_SELECT_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_SELECT_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

struct select_threshold {
	uint32_t size; /* all larger magnitudes are selected */
	size_t equal;  /* number of ties at `size` to select */
};

static inline uint32_t select_size(float x)
{
	uint32_t bits;

	memcpy(&bits, &x, sizeof(bits));
	return bits & 0x7fffffff;
}

static inline float select_magnitude(uint32_t size)
{
	float x;

	memcpy(&x, &size, sizeof(x));
	return x;
}

struct select_threshold select_largest(const float *x, size_t count, size_t chosen);

/* Returns the first selected index at or after `from`, or `count`. Decrements selection->equal,
 * so each pass over x needs a fresh copy of the selection. */
size_t select_next(struct select_threshold *selection, const float *x, size_t count, size_t from);

#endif
