/* Rounding to the nearest multiple of a step, followed by entropy coding. */
#include "runtime/compress/core/rounding.h"

#include <math.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/base/slice.h"
#include "lib/stream/decompress.h"
#include "runtime/compress/core/codes.h"

enum { BLOCK = 256, STEP_BYTES = 2, ZERO = 128, MOST = 126 };

static size_t steps_length(size_t count)
{
	return slice_pieces(count, BLOCK) * STEP_BYTES;
}

static size_t rounding_bound(const void *params, size_t count)
{
	(void)params;
	return steps_length(count) + entropy_bound(count);
}

static float step_at(const unsigned char *steps, size_t element)
{
	const unsigned char *step = steps + steps_length(element);

	return codes_get_scale((unsigned char[]){ 0, 0, step[0], step[1] });
}

/* For a given mean magnitude m, the Laplace distribution has the highest entropy, which is about
 * log2(2 e m / step). */
static void put_step(unsigned char *out, const float *x, size_t count, size_t bits)
{
	double mean = (double)kernels()->sum_magnitudes(x, count) / (double)count;
	double step = fmax(ldexp(2 * exp(1) * mean, -(int)bits), codes_largest(x, count) / MOST);
	unsigned char bytes[sizeof(float)];

	codes_put_scale(bytes, (float)fmin(fmax(step, 0x1p-120), 0x1p120));
	memcpy(out, bytes + STEP_BYTES, STEP_BYTES);
}

static size_t rounding_encode(const void *params, const struct compress_input *input,
			      unsigned char *out)
{
	SCOPED_FREE unsigned char *codes = xmalloc(input->count);
	size_t head = steps_length(input->count);

	for (size_t at = 0; at < input->count; at += BLOCK) {
		size_t some = numbers_min(input->count - at, BLOCK);
		float step;

		put_step(out + steps_length(at), input->x + at, some, *(const size_t *)params);
		step = step_at(out, at);
		kernels()->range_pack(codes + at, input->x + at, some, -ZERO * step, 1 / step);
	}
	return head + entropy_encode(out + head, codes, input->count);
}

static int rounding_decode_add(const void *params, const unsigned char *bytes, size_t length,
			       float scale, float *y, size_t count, struct error *err)
{
	SCOPED_FREE unsigned char *codes = xmalloc(count);
	size_t head = steps_length(count);

	(void)params;
	if (length < head || !entropy_decode(codes, count, bytes + head, length - head))
		return error_set(err, "invalid compressed payload: bad codes");
	for (size_t at = 0; at < count; at += BLOCK) {
		float step = step_at(bytes, at);

		if (codes_check_scale(step, err) < 0)
			return -1;
		kernels()->range_add(y + at, codes + at, numbers_min(count - at, BLOCK),
				     -ZERO * scale * step, scale * step);
	}
	return 0;
}

const struct compressor compress_rounding = {
	.payload = PAYLOAD_OPAQUE,
	.bound = rounding_bound,
	.encode = rounding_encode,
	.decode_add = rounding_decode_add,
};
