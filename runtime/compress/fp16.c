/* IEEE half precision (float16), rounded to the nearest even; larger numbers become infinite. */
#include "runtime/compress/core/compress.h"

#include "runtime/compress/core/codes.h"

enum { WIDTH = 2 /* bytes of a number */ };

static size_t fp16_bound(const void *params, size_t count)
{
	(void)params;
	return count * WIDTH;
}

static size_t fp16_encode(const void *params, const struct compress_input *input,
			  unsigned char *out)
{
	kernels()->half_pack(out, input->x, input->count);
	return fp16_bound(params, input->count);
}

static int fp16_decode_add(const void *params, const unsigned char *bytes, size_t length,
			   float scale, float *y, size_t count, struct error *err)
{
	if (codes_check_length(length, fp16_bound(params, count), err) < 0)
		return -1;
	kernels()->half_add(y, bytes, scale, count);
	return 0;
}

const struct compressor compress_fp16 = {
	.entry = { .name = "fp16", .summary = "float16 with error feedback" },
	.payload = PAYLOAD_OPAQUE,
	.feedback = { .kind = FEEDBACK_CLASSIC },
	.bound = fp16_bound,
	.encode = fp16_encode,
	.decode_add = fp16_decode_add,
};
