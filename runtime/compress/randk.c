/*
 * Random-k sparsification, with a constant number of coordinates per span. A seed in the payload
 * selects them: one from each of as many equal intervals, so that all are equally likely and no
 * index is sent.
 */
#include "runtime/compress/core/compress.h"

#include <string.h>

#include "lib/base/buf.h"
#include "lib/config/opt.h"
#include "runtime/compress/core/codes.h"
#include "runtime/compress/core/sparse.h"

struct randk_params {
	double share;
	bool unbiased;
};

static const struct opt options[] = {
	{ "share", OPT_REAL, offsetof(struct randk_params, share), "0.01",
	  "fraction of each tensor to send (at least one coordinate)", 1e-9, 1 },
	{ "unbiased", OPT_BOOL, offsetof(struct randk_params, unbiased), "no",
	  "divide values by `share` to make them unbiased, so that error feedback is not needed" },
	{ 0 },
};

enum { HEADER = sizeof(uint64_t) };

static size_t randk_chosen_of(const void *params, size_t count)
{
	return sparse_share(((const struct randk_params *)params)->share, count);
}

/* The k-th of `chosen` intervals. */
struct interval {
	size_t start, length;
};

static struct interval interval_of(size_t k, size_t chosen, size_t count)
{
	size_t start = k * count / chosen;

	return (struct interval){ .start = start, .length = (k + 1) * count / chosen - start };
}

static size_t pick(const struct rng *rng, size_t k, struct interval interval)
{
	return interval.start + rng_below(rng, k, interval.length);
}

static size_t randk_bound(const void *params, size_t count)
{
	return HEADER + randk_chosen_of(params, count) * sizeof(float);
}

static size_t randk_encode(const void *params, const struct compress_input *input,
			   unsigned char *out)
{
	const struct randk_params *randk = params;
	size_t chosen = randk_chosen_of(params, input->count);
	struct rng rng = { .seed = rng_u64(&input->rng, input->first), .stream = RNG_COMPRESS };

	memcpy(out, &rng.seed, HEADER);
	for (size_t k = 0; k < chosen; k++) {
		struct interval interval = interval_of(k, chosen, input->count);
		float factor = randk->unbiased ? (float)interval.length : 1;
		float value = factor * input->x[pick(&rng, k, interval)];

		memcpy(out + HEADER + k * sizeof(value), &value, sizeof(value));
	}
	return randk_bound(params, input->count);
}

/* Reads the value of interval k from a payload, and returns its index. */
static size_t read_pair(const unsigned char *bytes, size_t k, size_t chosen, size_t count,
			float *value)
{
	struct rng rng = { .stream = RNG_COMPRESS };

	memcpy(&rng.seed, bytes, HEADER);
	memcpy(value, bytes + HEADER + k * sizeof(*value), sizeof(*value));
	return pick(&rng, k, interval_of(k, chosen, count));
}

static int randk_decode_add(const void *params, const unsigned char *bytes, size_t length,
			    float scale, float *y, size_t count, struct error *err)
{
	size_t chosen = randk_chosen_of(params, count);

	if (codes_check_length(length, randk_bound(params, count), err) < 0)
		return -1;
	for (size_t k = 0; k < chosen; k++) {
		float value;
		size_t i = read_pair(bytes, k, chosen, count, &value);

		y[i] += scale * value;
	}
	return 0;
}

static int randk_pairs(const void *params, const unsigned char *bytes, size_t length, size_t first,
		       size_t count, struct compress_pairs *pairs, struct error *err)
{
	size_t chosen = randk_chosen_of(params, count);

	if (codes_check_length(length, randk_bound(params, count), err) < 0)
		return -1;
	for (size_t k = 0; k < chosen; k++)
		pairs->indices[k] =
			(uint32_t)(first + read_pair(bytes, k, chosen, count, &pairs->values[k]));
	pairs->count = chosen;
	return 0;
}

/* Three epochs of Fashion-MNIST, 8 ranks: 52 % with the defaults, 87 with these settings and
 * without compression. */
static void randk_advise(const void *params, const struct compress_conditions *conditions,
			 struct buf *out)
{
	const struct randk_params *randk = params;
	const double enough = 0.2;

	if (!sparse_advise(conditions, out) && (randk->share < enough || !randk->unbiased))
		buf_addf(out,
			 "each gradient value is sent only about once every %.3g steps, which "
			 "slows training; set compress.unbiased=yes and compress.share=0.25",
			 1 / randk->share);
}

static bool diverges(const void *params)
{
	return ((const struct randk_params *)params)->unbiased;
}

static const struct compress_sparse sparse = { .chosen = randk_chosen_of, .pairs = randk_pairs };

const struct compressor compress_randk = {
	.entry = { .name = "randk",
		   .summary = "random-k sparsification without indices, with error feedback",
		   .options = options,
		   .params_size = sizeof(struct randk_params) },
	.payload = PAYLOAD_OPAQUE,
	.feedback = { .kind = FEEDBACK_CLASSIC,
		      .delays = true,
		      .updates = true,
		      .diverges = diverges },
	.planning = { .advise = randk_advise },
	.sparse = &sparse,
	.bound = randk_bound,
	.encode = randk_encode,
	.decode_add = randk_decode_add,
};
