/* Stochastic quantisation to the levels 0, 1/s, ..., 1 of a norm, rounded at random without bias:
 * Alistarh et al., "QSGD", NeurIPS 2017. A code is a level and, above it, a sign bit. */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_LEVELS_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_LEVELS_H

#include <stddef.h>

#include "runtime/device/codec.h"

struct compress_input;
struct error;

/* Norm that the highest level stands for. */
enum levels_norm { LEVELS_INF, LEVELS_EUCLIDEAN };
extern const char *const levels_norms[];

enum { LEVELS_WIDTH_LEAST = 2, LEVELS_WIDTH_MOST = 8 };

/* Common parameters of schemes that send levels. */
struct levels {
	size_t width; /* bits of a code */
	size_t block; /* elements that share a norm; 0: the whole payload */
	int norm;     /* enum levels_norm */
};

/* clang-format off */
#define LEVELS_NORM_OPTION(field) \
	{ "norm", OPT_CHOICE, field, "inf", "norm that the highest level stands for", \
	  .choices = levels_norms }
/* clang-format on */

size_t levels_length(const struct levels *levels, size_t count); /* bytes of a payload */
void levels_encode(const struct levels *levels, const struct compress_input *input,
		   unsigned char *out);
/* bytes[levels_length]. As decode_add of a compressor. */
int levels_decode_add(const struct levels *levels, const unsigned char *bytes, float scale,
		      float *y, size_t count, struct error *err);
/* Error bound: one level for each element. */
double levels_error_of(const struct levels *levels, const struct compress_input *input);

/* Number of levels s for codes of `width` bits, 2 to 16: all codes are used. */
unsigned levels_of(unsigned width);

/* Parameters of the kernel code_levels. No |x| exceeds `norm`, which is finite. */
struct code_rule levels_rule(float norm, uint32_t levels, uint32_t sign);

/* Decoding table[2^width] for codes of `width` bits, times scale. */
void levels_table(float *table, unsigned width, float norm, float scale);

/* Maximum error of a single element. */
double levels_error(float norm, unsigned levels);

#endif
