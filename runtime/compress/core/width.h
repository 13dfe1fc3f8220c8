/*
 * Payloads whose bit width adapts during training: one byte for the width, followed by
 * quantisation levels. The scheme's `adapt` sets the width in state[0]. Its params begin with a
 * struct levels, whose `width` is not read here. WIDTH_COMPRESSOR supplies the other callbacks.
 */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_WIDTH_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_WIDTH_H

#include <stddef.h>

#include "runtime/compress/core/levels.h"

#define WIDTH_COMPRESSOR                                                         \
	.payload = PAYLOAD_OPAQUE, .bound = width_bound, .encode = width_encode, \
	.decode_add = width_decode_add

float width_clip(double bits); /* rounds to a valid width */

/* Returns the payload bytes for codes of `width` bits. */
size_t width_length(const struct levels *levels, float width, size_t count);

size_t width_bound(const void *params, size_t count);
size_t width_encode(const void *params, const struct compress_input *input, unsigned char *out);
int width_decode_add(const void *params, const unsigned char *bytes, size_t length, float scale,
		     float *y, size_t count, struct error *err);

#endif
