/*
 * Ternary values, five in a byte: Wen et al., "TernGrad", NeurIPS 2017. The levels of qsgd for s =
 * 1 and the maximum |x| after clipping: without it, a few large elements would drown all others in
 * noise.
 */
#include "runtime/compress/core/compress.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/numbers.h"
#include "lib/config/opt.h"
#include "runtime/compress/core/codes.h"
#include "runtime/compress/core/levels.h"

enum { SCALE = 4, TRITS = 5 /* per byte */, BYTES = CODES_BLOCK / TRITS, WIDTH = 2, SIGN = 2 };
enum { BYTE_MOST = 242 };

struct terngrad_params {
	double clip;
};

static const struct opt options[] = {
	{ "clip", OPT_REAL, offsetof(struct terngrad_params, clip), "2.5",
	  "clipping threshold as a multiple of the message's RMS; 0: no clipping", .min = 0,
	  .max = 1e6, .was = "0" },
	{ 0 }
};

static size_t bytes_of(size_t count)
{
	return (count + TRITS - 1) / TRITS;
}

static size_t terngrad_bound(const void *params, size_t count)
{
	(void)params;
	return count ? SCALE + bytes_of(count) : 0;
}

static size_t terngrad_encode(const void *params, const struct compress_input *input,
			      unsigned char *out)
{
	const struct terngrad_params *terngrad = params;
	struct codes_plan plan = { .kernel = kernels()->code_levels,
				   .rng = &input->rng,
				   .first = input->first };
	uint16_t codes[CODES_BLOCK];
	float norm;

	if (input->count == 0)
		return 0;
	/* The value of plus and minus one; the kernel clips larger elements. Gradients have a mean
	 * near 0, so that their root mean square is the paper's standard deviation. */
	norm = codes_clipped(input->x, input->count, terngrad->clip);
	plan.rule = levels_rule(norm, 1, SIGN);
	codes_put_scale(out, norm);
	out += SCALE;
	for (size_t at = 0; at < input->count; at += CODES_BLOCK) {
		size_t length = numbers_min(input->count - at, CODES_BLOCK),
		       bytes = bytes_of(length);

		codes_make(&plan, input->x, at, length, codes);
		memset(codes + length, 0, (bytes * TRITS - length) * sizeof(*codes));
		kernels()->trits_pack(out, codes, bytes);
		out += bytes;
	}
	return terngrad_bound(params, input->count);
}

static int terngrad_check(const unsigned char *bytes, size_t length, struct error *err)
{
	unsigned most = 0;

	for (size_t i = 0; i < length; i++)
		most = bytes[i] > most ? bytes[i] : most;
	if (most > BYTE_MOST)
		return error_set(
			err, "invalid compressed payload: byte value %u exceeds the maximum of %d",
			most, BYTE_MOST);
	return 0;
}

static int terngrad_decode_add(const void *params, const unsigned char *bytes, size_t length,
			       float scale, float *y, size_t count, struct error *err)
{
	uint16_t codes[CODES_BLOCK];
	float table[1 << WIDTH], norm;

	if (codes_check_length(length, terngrad_bound(params, count), err) < 0)
		return -1;
	if (count == 0)
		return 0;
	norm = codes_get_scale(bytes);
	bytes += SCALE;
	if (codes_check_scale(norm, err) < 0 || terngrad_check(bytes, bytes_of(count), err) < 0)
		return -1;
	levels_table(table, WIDTH, norm, scale);
	for (size_t at = 0; at < count; at += CODES_BLOCK) {
		size_t some = numbers_min(count - at, CODES_BLOCK);

		kernels()->trits_unpack(codes, bytes + at / TRITS, bytes_of(some));
		for (size_t i = some; i < bytes_of(some) * TRITS; i++)
			if (codes[i] != 0)
				return error_set(err, "invalid compressed payload: nonzero padding "
						      "after the last element");
		kernels()->code_add(y + at, codes, table, 1 << WIDTH, some);
	}
	return 0;
}

/* Three epochs of Fashion-MNIST by label, 8 ranks: 69 %, without clipping 83, with qsgd 87. */
static void terngrad_advise(const void *params, const struct compress_conditions *conditions,
			    struct buf *out)
{
	(void)params;
	if (conditions->uneven_labels && conditions->ranks > 1)
		buf_addf(out, "ternary gradients lose accuracy on non-IID data; set "
			      "compress.scheme=qsgd");
}

const struct compressor compress_terngrad = {
	.entry = { .name = "terngrad",
		   .summary = "stochastic ternary quantisation: 1.6 bits",
		   .options = options,
		   .params_size = sizeof(struct terngrad_params) },
	.payload = PAYLOAD_OPAQUE,
	.planning = { .advise = terngrad_advise },
	.bound = terngrad_bound,
	.encode = terngrad_encode,
	.decode_add = terngrad_decode_add,
};
