/*
 * Exact top-k selection: the coordinates of largest magnitude, by histograms of the bits of |x|,
 * which have the order of the magnitudes, denormals included. Of equal ones the first are
 * selected.
 */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_SELECT_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_SELECT_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

struct selection {
	uint32_t size; /* selects all larger magnitudes ... */
	size_t equal;  /* ... and this many equal ones, from the first */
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

struct selection select_largest(const float *x, size_t count, size_t chosen);

/* The first selected index from `from` on, or `count`. Decrements selection->equal: a copy serves
 * one pass from the first coordinate to the last. */
size_t select_next(struct selection *selection, const float *x, size_t count, size_t from);

#endif
