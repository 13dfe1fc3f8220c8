/*
 * Linear quantisation to 8 bits: the nearest of 256 evenly spaced values between the minimum and
 * maximum of a block. A block consists of its minimum, the step between two values, and its
 * bytes.
 */
#include "runtime/compress/core/compress.h"

#include <math.h>

#include "lib/base/error.h"
#include "lib/base/numbers.h"
#include "lib/config/opt.h"
#include "runtime/compress/core/codes.h"

enum { HEADER = 8, STEPS = 255 };

struct int8_params {
	size_t block;
};

static const struct opt options[] = { { "block", OPT_COUNT, offsetof(struct int8_params, block),
					"256", "block size, in elements", .min = 1,
					.max = 1 << 30 },
				      { 0 } };

static size_t block_of(const void *params)
{
	return ((const struct int8_params *)params)->block;
}

static size_t int8_bound(const void *params, size_t count)
{
	size_t block = block_of(params);

	return count + (count + block - 1) / block * HEADER;
}

struct range {
	float low, step;
};

/* Computes in halves, as a difference of floats may overflow. A range for which 1/step would
 * overflow counts as a single value. */
static struct range range_of(const float *x, size_t count)
{
	struct range range;
	float high;

	kernels()->range(x, count, &range.low, &high);
	range.step = 2 * ((high / 2 - range.low / 2) / STEPS);
	if (range.step < 0x1p-120f)
		range.step = 0;
	return range;
}

static size_t int8_encode(const void *params, const struct compress_input *input,
			  unsigned char *out)
{
	size_t block = block_of(params);

	for (size_t at = 0; at < input->count; at += block) {
		const float *x = input->x + at;
		size_t count = numbers_min(input->count - at, block);
		struct range range = range_of(x, count);

		codes_put_scale(out, range.low);
		codes_put_scale(out + HEADER / 2, range.step);
		kernels()->range_pack(out + HEADER, x, count, range.low,
				      range.step > 0 ? 1 / range.step : 0);
		out += HEADER + count;
	}
	return int8_bound(params, input->count);
}

static int int8_decode_add(const void *params, const unsigned char *bytes, size_t length,
			   float scale, float *y, size_t count, struct error *err)
{
	size_t block = block_of(params);

	if (codes_check_length(length, int8_bound(params, count), err) < 0)
		return -1;
	for (size_t at = 0; at < count; at += block) {
		size_t some = numbers_min(count - at, block);
		float low = codes_get_scale(bytes), step = codes_get_scale(bytes + HEADER / 2);

		if (codes_check_scale(fabsf(low), err) < 0 || codes_check_scale(step, err) < 0)
			return -1;
		kernels()->range_add(y + at, bytes + HEADER, some, scale * low, scale * step);
		bytes += HEADER + some;
	}
	return 0;
}

const struct compressor compress_int8 = {
	.entry = { .name = "int8",
		   .summary = "linear quantisation to 256 levels per block: 8 bits",
		   .options = options,
		   .params_size = sizeof(struct int8_params) },
	.payload = PAYLOAD_OPAQUE,
	.feedback = { .kind = FEEDBACK_CLASSIC },
	.bound = int8_bound,
	.encode = int8_encode,
	.decode_add = int8_decode_add,
};
