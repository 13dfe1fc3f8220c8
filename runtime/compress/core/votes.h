/* One sign bit per element with a single magnitude, shared by the sign and voting schemes. */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_VOTES_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_VOTES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/compress/core/codes.h"

/* Encodes the signs of x; zero counts as plus. Returns the number of bytes written,
 * bits_size(count, 1). */
size_t votes_encode(const float *x, size_t count, unsigned char *out);

/* Adds scale * magnitude where the bit is 0, and subtracts it where it is 1. The magnitude is in a
 * header of `header` bytes, or is `size` if there is no header. */
int votes_decode_add(const unsigned char *bytes, size_t length, size_t header, float size,
		     float scale, float *y, size_t count, struct error *err);

/* Breaks a tie. Returns true for half of all positions and steps, because a constant sign would
 * bias all weights in one direction. */
bool votes_tie(uint64_t position, uint64_t step);

struct buf;
struct compress_conditions;
/* Votes move every weight by the same amount. Warns if that amount far exceeds `good`, or if the
 * ranks have non-IID labels. */
void votes_advise(const struct compress_conditions *conditions, double good, struct buf *out);

#endif
