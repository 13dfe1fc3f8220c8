/*
 * Encodes the sums that slice owners send back. A sum of n messages has sqrt(n) times the error
 * of one, but re-encoding it with the same scheme would add n times that error. One extra bit
 * and a norm per small block keep the added error below that of the messages. A sum of sparse
 * messages has up to n times as many coordinates; enough are sent to leave a small residual.
 */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_SUMS_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_SUMS_H

#include <stddef.h>

struct compress_input;
struct compressor;
struct error;

enum { SUMS_WIDTH_MOST = 8, SUMS_BLOCK = 512 };

/* The encoding of a sum. If both members are 0, the scheme's own encoding is used. */
struct sums {
	float width;   /* bits per element */
	size_t chosen; /* number of largest coordinates */
};

/* `state` is compress_input.state. */
struct sums sums_of(const struct compressor *compressor, const void *params, const float *state,
		    size_t count);

/* Like the callbacks of struct compressor. */
size_t sums_bound(const struct sums *sums, size_t count);
size_t sums_encode(const struct sums *sums, const struct compress_input *input, unsigned char *out);
int sums_decode_add(const struct compressor *compressor, const unsigned char *bytes, size_t length,
		    float scale, float *y, size_t count, struct error *err);

#endif
