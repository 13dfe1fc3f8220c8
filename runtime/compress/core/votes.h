/* Signs of one magnitude, one bit per element: the common part of sign schemes and votes. */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_VOTES_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_VOTES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/compress/core/codes.h"

/* Encodes the signs of x; zero counts as plus. Returns the number of bytes written,
 * bits_size(count, 1). */
size_t votes_encode(const float *x, size_t count, unsigned char *out);

/* Adds scale * size where the bit is 0, subtracts it where it is 1; reads bits_size(count, 1)
 * bytes. */
int votes_add(const unsigned char *bytes, float size, float scale, float *y, size_t count,
	      struct error *err);

/* The same for a whole payload, whose size is in a header of `header` bytes, or else `size`. */
int votes_decode_add(const unsigned char *bytes, size_t length, size_t header, float size,
		     float scale, float *y, size_t count, struct error *err);

/* Upper bound of the Euclidean error of votes with this size. */
double votes_error(const float *x, size_t count, double size);

/* Breaks ties of votes: plus in half of all places and steps, as a constant sign would move all
 * weights in one direction. */
bool votes_tie(uint64_t position, uint64_t step);

struct buf;
struct compress_conditions;
/* Votes move every weight equally: warns if steps are much longer than `good`, and that votes do
 * not suit ranks with different labels. */
void votes_advise(const struct compress_conditions *conditions, double good, struct buf *out);

#endif
