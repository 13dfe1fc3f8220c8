/* One bit per element, its sign, and two means: of negative elements and of the others. Seide et
 * al., "1-bit stochastic gradient descent", Interspeech 2014. */
#include "lib/config/opt.h"
#include "runtime/compress/core/compress.h"
#include "runtime/compress/core/sign_blocks.h"

struct onebit_params {
	size_t block;
};

static const struct opt options[] = { { "block", OPT_COUNT, offsetof(struct onebit_params, block),
					"256",
					"elements per block; each block has its own positive and "
					"negative mean; 0: one block per message",
					.min = 0, .max = 1 << 30, .was = "0" },
				      { 0 } };

static struct sign_blocks blocks_of(const void *params)
{
	const struct onebit_params *onebit = params;

	return (struct sign_blocks){ .length = onebit->block, .apart = true };
}

static size_t onebit_bound(const void *params, size_t count)
{
	return sign_blocks_bound(blocks_of(params), count);
}

static size_t onebit_encode(const void *params, const struct compress_input *input,
			    unsigned char *out)
{
	return sign_blocks_encode(blocks_of(params), input->x, input->count, out);
}

static int onebit_decode_add(const void *params, const unsigned char *bytes, size_t length,
			     float scale, float *y, size_t count, struct error *err)
{
	return sign_blocks_decode_add(blocks_of(params), bytes, length, scale, y, count, err);
}

const struct compressor compress_onebit = {
	.entry = { .name = "onebit",
		   .summary = "signs, scaled by separate positive and negative means: 1 bit",
		   .options = options,
		   .params_size = sizeof(struct onebit_params) },
	.payload = PAYLOAD_OPAQUE,
	.feedback = { .kind = FEEDBACK_CLASSIC, .corrected = true, .updates = true },
	.bound = onebit_bound,
	.encode = onebit_encode,
	.decode_add = onebit_decode_add,
};
