/* Signs, one bit per element, in blocks with their own scales. */
#include "runtime/compress/core/sign_blocks.h"

#include "lib/base/error.h"
#include "runtime/compress/core/bits.h"
#include "runtime/compress/core/codes.h"

enum { SCALE = 4 /* bytes */ };

static size_t header(struct sign_blocks blocks)
{
	return blocks.apart ? 2 * SCALE : SCALE;
}

/* Length of the block that starts with `rest` elements left. */
static size_t sign_blocks_length_of(struct sign_blocks blocks, size_t rest)
{
	return blocks.length && blocks.length < rest ? blocks.length : rest;
}

size_t sign_blocks_bound(struct sign_blocks blocks, size_t count)
{
	size_t length = sign_blocks_length_of(blocks, count), rest;

	if (count == 0)
		return 0;
	rest = count % length;
	return count / length * (header(blocks) + bits_size(length, 1)) +
	       (rest ? header(blocks) + bits_size(rest, 1) : 0);
}

/* Nonnegative scales of a block. */
struct sizes {
	float above, below;
};

static struct sizes sizes_of(struct sign_blocks blocks, const float *x, size_t count)
{
	struct code_measure measure;
	struct sizes sizes = { 0 };

	kernels()->code_measure(x, count, &measure);
	if (!blocks.apart) {
		sizes.above = (float)((measure.above - measure.below) / (double)count);
		return (struct sizes){ sizes.above, sizes.above };
	}
	if (measure.negative < count)
		sizes.above = (float)(measure.above / (double)(count - measure.negative));
	if (measure.negative > 0)
		sizes.below = (float)(-measure.below / (double)measure.negative);
	return sizes;
}

size_t sign_blocks_encode(struct sign_blocks blocks, const float *x, size_t count,
			  unsigned char *out)
{
	struct codes_plan plan = { .kernel = kernels()->code_signs };
	unsigned char *begin = out;

	while (count > 0) {
		size_t length = sign_blocks_length_of(blocks, count);
		struct sizes sizes = sizes_of(blocks, x, length);

		codes_put_scale(out, sizes.above);
		if (blocks.apart)
			codes_put_scale(out + SCALE, sizes.below);
		out += header(blocks);
		codes_encode(&plan, x, length, 1, out);
		out += bits_size(length, 1);
		x += length;
		count -= length;
	}
	return (size_t)(out - begin);
}

int sign_blocks_decode_add(struct sign_blocks blocks, const unsigned char *bytes, size_t length,
			   float scale, float *y, size_t count, struct error *err)
{
	if (codes_check_length(length, sign_blocks_bound(blocks, count), err) < 0)
		return -1;
	while (count > 0) {
		size_t some = sign_blocks_length_of(blocks, count);
		float above = codes_get_scale(bytes);
		float below = blocks.apart ? codes_get_scale(bytes + SCALE) : above;

		bytes += header(blocks);
		if (codes_check_scale(above, err) < 0 || codes_check_scale(below, err) < 0 ||
		    codes_check_end(bytes, some, 1, err) < 0)
			return -1;
		codes_add(bytes, some, 1, (float[]){ scale * above, -(scale * below) }, y);
		bytes += bits_size(some, 1);
		y += some;
		count -= some;
	}
	return 0;
}
