/*
 * Rounding to the nearest multiple of a step, followed by entropy coding. It is biased, so it needs
 * error feedback. Zeros stay zero, and cost almost nothing.
 *
 * A payload is the step of each block as a bfloat16, then a zstd frame with a byte for each
 * element.
 */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_ROUNDING_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_ROUNDING_H

#include "runtime/compress/core/compress.h"

/* Its parameters begin with a size_t: the mean number of bits per element. */
extern const struct compressor compress_rounding;

#endif
