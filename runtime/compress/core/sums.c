/* Encoding of sums, which owners of slices send back. */
#include "runtime/compress/core/sums.h"

#include <math.h>

#include "runtime/compress/core/compress.h"
#include "runtime/compress/core/sparse.h"
#include "runtime/compress/core/width.h"

enum {
	MANY = 1 << 16, /* elements of a vector for which headers are negligible */
	MORE = 4	/* coordinates of a sum, as a multiple of a message's */
};

static const struct levels levels = { .block = SUMS_BLOCK };

static float sums_width_of(const struct compressor *compressor, const void *params,
			   const float *state)
{
	double bits = state ? (double)state[0]
			    : ceil(8.0 * (double)compressor->bound(params, MANY) / MANY - 0.01);

	return bits <= SUMS_WIDTH_MOST ? width_clip(fmax(bits, LEVELS_WIDTH_LEAST) + 1) : 0;
}

/* 0 for messages of variable size. */
static size_t sums_chosen_of(const struct compressor *compressor, const void *params,
			     const float *state, size_t count)
{
	size_t most = compressor->sparse->chosen(params, count);
	size_t now = state ? sparse_share((double)state[0], count) : most;
	size_t chosen = MORE * (now < most ? now : most);

	if (most == count)
		return 0;
	return chosen < count ? chosen : count;
}

struct sums sums_of(const struct compressor *compressor, const void *params, const float *state,
		    size_t count)
{
	if (compressor->payload != PAYLOAD_OPAQUE)
		return (struct sums){ 0 };
	if (compressor->sparse)
		return (struct sums){ .chosen = sums_chosen_of(compressor, params, state, count) };
	return (struct sums){ .width = sums_width_of(compressor, params, state) };
}

size_t sums_bound(const struct sums *sums, size_t count)
{
	return sums->chosen ? sparse_bound_upto(sums->chosen, count)
			    : width_length(&levels, sums->width, count);
}

size_t sums_encode(const struct sums *sums, const struct compress_input *input, unsigned char *out)
{
	struct compress_input wide = *input;
	struct select_threshold selection;

	if (sums->chosen) {
		selection = select_largest(input->x, input->count, sums->chosen);
		return sparse_encode_any(input->x, input->count, selection, sums->chosen, out);
	}
	wide.state = &sums->width;
	return width_encode(&levels, &wide, out);
}

int sums_decode_add(const struct compressor *compressor, const unsigned char *bytes, size_t length,
		    float scale, float *y, size_t count, struct error *err)
{
	if (compressor->sparse)
		return sparse_decode_any(bytes, length, count, scale, y, count, err);
	return width_decode_add(&levels, bytes, length, scale, y, count, err);
}
