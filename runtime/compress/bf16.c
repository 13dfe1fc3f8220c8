/* bfloat16: the upper half of a float32, rounded to the nearest even. */
#include "runtime/compress/core/compress.h"

#include "runtime/compress/core/codes.h"

enum { WIDTH = 2 /* bytes */ };

static size_t bf16_bound(const void *params, size_t count)
{
	(void)params;
	return count * WIDTH;
}

static size_t bf16_encode(const void *params, const struct compress_input *input,
			  unsigned char *out)
{
	kernels()->bfloat_pack(out, input->x, input->count);
	return bf16_bound(params, input->count);
}

static int bf16_decode_add(const void *params, const unsigned char *bytes, size_t length,
			   float scale, float *y, size_t count, struct error *err)
{
	if (codes_check_length(length, bf16_bound(params, count), err) < 0)
		return -1;
	kernels()->bfloat_add(y, bytes, scale, count);
	return 0;
}

const struct compressor compress_bf16 = {
	.entry = { .name = "bf16", .summary = "bfloat16" },
	.payload = PAYLOAD_OPAQUE,
	.feedback = { .kind = FEEDBACK_CLASSIC },
	.bound = bf16_bound,
	.encode = bf16_encode,
	.decode_add = bf16_decode_add,
};
