/* Stochastic quantisation to levels of a norm, with a constant number of bits: Alistarh et al.,
 * "QSGD", NeurIPS 2017. */
#include "runtime/compress/core/compress.h"

#include "lib/base/error.h"
#include "lib/config/opt.h"
#include "runtime/compress/core/codes.h"
#include "runtime/compress/core/levels.h"

static const struct opt options[] = {
	{ "bits", OPT_COUNT, offsetof(struct levels, width), "4",
	  "bits per element, including the sign", .min = LEVELS_WIDTH_LEAST,
	  .max = LEVELS_WIDTH_MOST },
	LEVELS_NORM_OPTION(offsetof(struct levels, norm)),
	LEVELS_BLOCK_OPTION(offsetof(struct levels, block)),
	{ 0 },
};

static size_t qsgd_bound(const void *params, size_t count)
{
	return levels_length(params, count);
}

static size_t qsgd_encode(const void *params, const struct compress_input *input,
			  unsigned char *out)
{
	levels_encode(params, input, out);
	return levels_length(params, input->count);
}

static int qsgd_decode_add(const void *params, const unsigned char *bytes, size_t length,
			   float scale, float *y, size_t count, struct error *err)
{
	if (codes_check_length(length, levels_length(params, count), err) < 0)
		return -1;
	return levels_decode_add(params, bytes, scale, y, count, err);
}

const struct compressor compress_qsgd = {
	.entry = { .name = "qsgd",
		   .summary = "unbiased stochastic quantisation: 2 to 8 bits",
		   .options = options,
		   .params_size = sizeof(struct levels) },
	.payload = PAYLOAD_OPAQUE,
	.sends_levels = true,
	.bound = qsgd_bound,
	.encode = qsgd_encode,
	.decode_add = qsgd_decode_add,
};
