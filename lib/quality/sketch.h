/* Random projections of one rank's step. They are linear, and all ranks use the same ones, so the
 * mean of the ranks' sketches is the sketch of their mean. */
#ifndef DSTRAIN_LIB_QUALITY_SKETCH_H
#define DSTRAIN_LIB_QUALITY_SKETCH_H

#include <stdint.h>

struct buf;
struct wire;

enum { SKETCH_SIZE = 4 }; /* projections of each vector */

enum sketch_vector {
	SKETCH_GRADIENT, /* the optimizer's input, divided by its running RMS */
	SKETCH_BIAS,	 /* running mean of that; with equal weights, the low-rank residual */
	SKETCH_WANTED,	 /* running mean of the rank's updates, or of its exact gradients */
	SKETCH_APPLIED,	 /* likewise, after averaging or compression */
	SKETCH_WEIGHT,
	SKETCH_VECTORS
};

enum sketch_flag {
	SKETCH_INEXACT = 1,    /* the step differs from that of bsp without compression */
	SKETCH_FIRST = 2,      /* the strategy starts with this step */
	SKETCH_ADAPTIVE = 4,   /* the optimizer normalises its updates */
	SKETCH_REPLICATED = 8, /* all ranks have the same weights */
	SKETCH_COMPRESSED = 16,
	SKETCH_ASYNCHRONOUS = 32
};

struct sketch {
	uint8_t has; /* a bit for each vector that is set */
	uint8_t flags;
	float x[SKETCH_VECTORS][SKETCH_SIZE];
};

static inline int sketch_has(const struct sketch *sketch, enum sketch_vector vector)
{
	return sketch->has >> vector & 1;
}

void sketch_put(struct buf *out, const struct sketch *sketch);
struct sketch sketch_get(struct wire *wire);

#endif
