/* Shared code of the quantising schemes. A kernel computes a code per element, the codes are
 * packed, and a lookup table decodes them. Works in cache-sized blocks. */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_CODES_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_CODES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/device/codec.h"
#include "runtime/device/kernels.h"

struct error;
struct rng;

enum { CODES_BLOCK = 640 }; /* aligns with packed groups, random words and trit bytes */

typedef void codes_kernel CODE_ARGUMENTS;

/* Encoding parameters. Element i uses random word first + i. */
struct codes_plan {
	codes_kernel *kernel;
	struct code_rule rule;
	const struct rng *rng; /* NULL: no stochastic rounding */
	size_t first;
};

/* Computes the codes of up to CODES_BLOCK elements starting at `at`, a multiple of CODES_BLOCK. */
void codes_make(const struct codes_plan *plan, const float *x, size_t at, size_t count,
		uint16_t *codes);

float codes_largest(const float *x, size_t count); /* maximum |x|; 0 if count is 0 */
bool codes_finite(const float *x, size_t count);   /* true if all are finite */

/* Returns `clip` times the root mean square, but at most the maximum |x|; 0: no clipping. */
float codes_clipped(const float *x, size_t count, double clip);
/* Packs codes of `width` bits, see runtime/compress/core/bits.h. */
void codes_encode(const struct codes_plan *plan, const float *x, size_t count, unsigned width,
		  unsigned char *out);
/* y[i] += table[code], table[2^width]. */
void codes_add(const unsigned char *bytes, size_t count, unsigned width, const float *table,
	       float *y);

/* Validate payloads. They fail on a wrong length, on nonzero padding after `count` elements, and
 * on a negative or non-finite scale. */
int codes_check_length(size_t length, size_t wanted, struct error *err);
int codes_check_end(const unsigned char *bytes, size_t count, unsigned width, struct error *err);
int codes_check_scale(float scale, struct error *err);

void codes_put_scale(unsigned char *out, float scale); /* 4 bytes */
float codes_get_scale(const unsigned char *bytes);

#endif
