/*
 * Encoding of sums, which owners of slices send back. The error of a sum of n messages is sqrt(n)
 * times that of one; encoding the sum by the same scheme would add n times as much. One more bit,
 * and a norm for each few numbers, has a smaller error than the messages. A sum of sparse messages
 * has up to n times as many coordinates: enough of them are sent to leave only a small residual.
 */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_SUMS_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_SUMS_H

#include <stddef.h>

struct compress_input;
struct compressor;
struct error;

enum { SUMS_WIDTH_MOST = 8 };

/* Encoding of a sum of `count` numbers; both 0: by the scheme itself. */
struct sums {
	float width;   /* bits per number */
	size_t chosen; /* number of largest coordinates */
};

/* `state` as in compress_input. */
struct sums sums_of(const struct compressor *compressor, const void *params, const float *state,
		    size_t count);

/* As the operations of a compressor. */
size_t sums_bound(const struct sums *sums, size_t count);
size_t sums_encode(const struct sums *sums, const struct compress_input *input, unsigned char *out);
int sums_decode_add(const struct compressor *compressor, const unsigned char *bytes, size_t length,
		    float scale, float *y, size_t count, struct error *err);

#endif
