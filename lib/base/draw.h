/* Counter-based pseudorandom numbers for pure modules: a function of (seed, stream, counter).
 * Training uses Philox instead (runtime/device/rng.h). */
#ifndef DSTRAIN_LIB_BASE_DRAW_H
#define DSTRAIN_LIB_BASE_DRAW_H

#include <stddef.h>
#include <stdint.h>

struct draw {
	uint64_t seed, stream;
};

uint64_t draw_u64(const struct draw *draw, uint64_t counter);
/* 0 .. bound - 1; bound > 0. */
uint64_t draw_below(const struct draw *draw, uint64_t counter, uint64_t bound);
void draw_shuffle(const struct draw *draw, int *items, size_t count); /* Fisher-Yates */

#endif
