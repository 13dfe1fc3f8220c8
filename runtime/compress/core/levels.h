/* Unbiased stochastic quantisation to the levels 0, 1/s, ..., 1 times a norm (Alistarh et al.,
 * "QSGD", NeurIPS 2017). A code holds the level, with the sign in the top bit. */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_LEVELS_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_LEVELS_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/device/codec.h"

struct compress_input;
struct error;

/* The norm that the levels are scaled by. */
enum levels_norm { LEVELS_INF, LEVELS_EUCLIDEAN };
extern const char *const levels_norms[];

enum { LEVELS_WIDTH_LEAST = 2, LEVELS_WIDTH_MOST = 8 };

/* Common parameters of schemes that send levels. */
struct levels {
	size_t width; /* bits per code */
	size_t block; /* elements that share a norm; 0: the whole payload */
	int norm;     /* enum levels_norm */
};

/* clang-format off */
#define LEVELS_NORM_OPTION(field) \
	{ "norm", OPT_CHOICE, field, "inf", "norm that scales the quantisation levels", \
	  .choices = levels_norms }
#define LEVELS_BLOCK_OPTION(field) \
	{ "block", OPT_COUNT, field, "0", \
	  "elements per block, each block with its own norm; 0: one block per message", \
	  .min = 0, .max = 1 << 30 }
/* clang-format on */

size_t levels_length(const struct levels *levels, size_t count); /* payload bytes */
void levels_encode(const struct levels *levels, const struct compress_input *input,
		   unsigned char *out);
/* Like compressor.decode_add, for bytes[levels_length]. */
int levels_decode_add(const struct levels *levels, const unsigned char *bytes, float scale,
		      float *y, size_t count, struct error *err);
/* Multiplies a payload of blocks. Returns false if any is not finite, and makes those zero. */
bool levels_scale(const struct levels *levels, unsigned char *bytes, size_t count, float factor);

/* Returns the number of levels s that uses all codes of `width` bits (2 to 16). */
unsigned levels_of(unsigned width);

/* Returns the parameters for the code_levels kernel. `norm` is finite and at least every |x|. */
struct code_rule levels_rule(float norm, uint32_t levels, uint32_t sign);

/* Fills the decoding table[2^width], multiplied by `scale`. */
void levels_table(float *table, unsigned width, float norm, float scale);

#endif
