/* No compression: float32. `auto` does the same until a scheme has been chosen. */
#include "runtime/compress/core/compress.h"

#include <string.h>

#include "lib/base/error.h"

static size_t none_bound(const void *params, size_t count)
{
	(void)params;
	return count * sizeof(float);
}

static size_t none_encode(const void *params, const struct compress_input *input,
			  unsigned char *out)
{
	size_t length = none_bound(params, input->count);

	memcpy(out, input->x, length);
	return length;
}

static int none_decode_add(const void *params, const unsigned char *bytes, size_t length,
			   float scale, float *y, size_t count, struct error *err)
{
	size_t wanted = none_bound(params, count);

	if (length != wanted)
		return error_set(err, "invalid payload: got %zu bytes, expected %zu", length,
				 wanted);
	for (size_t i = 0; i < count; i++) {
		float value;

		memcpy(&value, bytes + i * sizeof(value), sizeof(value));
		y[i] += scale * value;
	}
	return 0;
}

const struct compressor compress_none = {
	.entry = { .name = "none", .summary = "float32, uncompressed" },
	.payload = PAYLOAD_SUMS,
	.bound = none_bound,
	.encode = none_encode,
	.decode_add = none_decode_add,
};

const struct compressor compress_auto = {
	.entry = { .name = "auto", .summary = "choose a scheme for the network" },
	.payload = PAYLOAD_SUMS,
	.placeholder = true,
	.bound = none_bound,
	.encode = none_encode,
	.decode_add = none_decode_add,
};
