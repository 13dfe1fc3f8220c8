/* Payloads of levels whose number of bits is in the state, and in a header. */
#include "runtime/compress/core/width.h"

#include <math.h>

#include "lib/base/error.h"
#include "runtime/compress/core/codes.h"
#include "runtime/compress/core/compress.h"

enum { HEADER = 1 };

float width_clip(double bits)
{
	return (float)fmin(fmax(nearbyint(bits), LEVELS_WIDTH_LEAST), LEVELS_WIDTH_MOST);
}

static struct levels levels_with(const struct levels *levels, size_t width)
{
	return (struct levels){ .width = width, .block = levels->block, .norm = levels->norm };
}

size_t width_length(const struct levels *levels, float width, size_t count)
{
	struct levels with = levels_with(levels, (size_t)width);

	return HEADER + levels_length(&with, count);
}

size_t width_bound(const void *params, size_t count)
{
	return width_length(params, LEVELS_WIDTH_MOST, count);
}

size_t width_encode(const void *params, const struct compress_input *input, unsigned char *out)
{
	size_t width =
		input->state ? (size_t)width_clip((double)input->state[0]) : LEVELS_WIDTH_MOST;
	struct levels levels = levels_with(params, width);

	out[0] = (unsigned char)levels.width;
	levels_encode(&levels, input, out + HEADER);
	return HEADER + levels_length(&levels, input->count);
}

int width_decode_add(const void *params, const unsigned char *bytes, size_t length, float scale,
		     float *y, size_t count, struct error *err)
{
	struct levels levels;

	if (length < HEADER || bytes[0] < LEVELS_WIDTH_LEAST || bytes[0] > LEVELS_WIDTH_MOST)
		return error_set(err, "invalid compressed payload of %zu bytes: corrupt header",
				 length);
	levels = levels_with(params, bytes[0]);
	if (codes_check_length(length, HEADER + levels_length(&levels, count), err) < 0)
		return -1;
	return levels_decode_add(&levels, bytes + HEADER, scale, y, count, err);
}
