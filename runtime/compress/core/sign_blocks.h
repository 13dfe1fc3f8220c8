/*
 * Signs, one bit per element, in blocks with their own scales: if magnitudes differ much, a common
 * scale has a large error, which error feedback corrects only slowly. Seide et al. use a column of
 * a matrix, Zheng et al. ("Communication-efficient distributed blockwise momentum SGD with
 * error-feedback", NeurIPS 2019) a tensor or a part of it.
 */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_SIGN_BLOCKS_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_SIGN_BLOCKS_H

#include <stdbool.h>
#include <stddef.h>

struct error;

struct sign_blocks {
	size_t length; /* elements of a block; 0: all */
	bool apart; /* separate means of negative and other elements, instead of the mean of |x| */
};

size_t sign_blocks_bound(const struct sign_blocks *blocks, size_t count);
/* sign_blocks_bound is the exact length of a payload; sign_blocks_encode writes and returns it. */
size_t sign_blocks_encode(const struct sign_blocks *blocks, const float *x, size_t count,
			  unsigned char *out);
/* As the operations decode_add and error of a compressor. */
int sign_blocks_decode_add(const struct sign_blocks *blocks, const unsigned char *bytes,
			   size_t length, float scale, float *y, size_t count, struct error *err);
double sign_blocks_error(const struct sign_blocks *blocks, const float *x, size_t count);

#endif
