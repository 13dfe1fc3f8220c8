/*
 * One sign bit per element, with a scale per block. If magnitudes vary widely, a single scale
 * causes a large error that error feedback corrects only slowly. Seide et al. use one scale per
 * matrix column; Zheng et al. ("Communication-efficient distributed blockwise momentum SGD with
 * error-feedback", NeurIPS 2019) use one per tensor or block.
 */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_SIGN_BLOCKS_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_SIGN_BLOCKS_H

#include <stdbool.h>
#include <stddef.h>

struct error;

struct sign_blocks {
	size_t length; /* elements per block; 0: a single block */
	bool apart;    /* use a separate mean for each sign instead of the mean of |x| */
};

size_t sign_blocks_bound(struct sign_blocks blocks, size_t count);
/* Writes exactly sign_blocks_bound bytes and returns that length. */
size_t sign_blocks_encode(struct sign_blocks blocks, const float *x, size_t count,
			  unsigned char *out);
/* Like compressor.decode_add and compressor.error. */
int sign_blocks_decode_add(struct sign_blocks blocks, const unsigned char *bytes, size_t length,
			   float scale, float *y, size_t count, struct error *err);

#endif
