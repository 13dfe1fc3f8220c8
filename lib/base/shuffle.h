/* The Fisher-Yates shuffle, for any random number generator. */
#ifndef DSTRAIN_LIB_BASE_SHUFFLE_H
#define DSTRAIN_LIB_BASE_SHUFFLE_H

#include <stddef.h>
#include <stdint.h>

/* Returns the random number in [0, bound) that belongs to `counter`. */
typedef uint64_t shuffle_below(const void *source, uint64_t counter, uint64_t bound);

void shuffle(uint32_t *items, size_t count, shuffle_below *below, const void *source);

#endif
