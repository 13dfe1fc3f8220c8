/* Top-k sparsification: the coordinates of largest magnitude, a constant number per span. */
#include "runtime/compress/core/compress.h"

#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/config/opt.h"
#include "runtime/compress/core/sparse.h"
#include "runtime/compress/core/sparse_coarse.h"

struct topk_params {
	double share;
	size_t count, chunk;
	int coarse; /* index in `widths` */
};

static const char *const widths[] = { "32", "2", NULL };

static const struct opt options[] = {
	{ "share", OPT_REAL, offsetof(struct topk_params, share), "0.01",
	  "fraction of each tensor to send (at least one coordinate)", 1e-9, 1 },
	{ "count", OPT_COUNT, offsetof(struct topk_params, count), "0",
	  "number of coordinates to send per tensor; 0: use the fraction `share`" },
	{ "chunk", OPT_COUNT, offsetof(struct topk_params, chunk), "0",
	  "elements per chunk, each with its own `share` or `count`; 0: whole tensors" },
	{ "bits", OPT_CHOICE, offsetof(struct topk_params, coarse), "32", "bits per value",
	  .choices = widths },
	{ 0 },
};

static size_t chosen_in_chunk(const struct topk_params *topk, size_t count)
{
	return topk->count ? numbers_min(topk->count, count) : sparse_share(topk->share, count);
}

static size_t topk_chosen_of(const void *params, size_t count)
{
	const struct topk_params *topk = params;

	if (topk->chunk == 0)
		return chosen_in_chunk(topk, count);
	return count / topk->chunk * chosen_in_chunk(topk, topk->chunk) +
	       chosen_in_chunk(topk, count % topk->chunk);
}

static size_t topk_bound(const void *params, size_t count)
{
	const struct topk_params *topk = params;

	return (topk->coarse ? sparse_coarse_bound : sparse_bound)(topk_chosen_of(topk, count),
								   count);
}

static struct compress_pairs topk_pairs_new(size_t chosen)
{
	return (struct compress_pairs){ .indices = xcalloc(chosen, sizeof(uint32_t)),
					.values = xcalloc(chosen, sizeof(float)) };
}

static void topk_pairs_release(struct compress_pairs *pairs)
{
	free(pairs->indices);
	free(pairs->values);
}

static struct compress_pairs select_by_chunk(const struct topk_params *topk,
					     const struct compress_input *input)
{
	struct compress_pairs pairs = topk_pairs_new(topk_chosen_of(topk, input->count));
	size_t chunk = topk->chunk ? topk->chunk : input->count;

	for (size_t start = 0; start < input->count; start += chunk) {
		const float *x = input->x + start;
		size_t count = numbers_min(chunk, input->count - start);
		size_t chosen = chosen_in_chunk(topk, count);
		struct select_threshold selection = select_largest(x, count, chosen);

		for (size_t i = 0, k = 0; k < chosen; i++, k++) {
			i = select_next(&selection, x, count, i);
			pairs.indices[pairs.count] = (uint32_t)(start + i);
			pairs.values[pairs.count++] = x[i];
		}
	}
	return pairs;
}

static size_t topk_encode(const void *params, const struct compress_input *input,
			  unsigned char *out)
{
	const struct topk_params *topk = params;
	size_t count = input->count, chosen = topk_chosen_of(topk, count);
	SCOPED(topk_pairs_release) struct compress_pairs pairs = { 0 };

	if (!topk->chunk && !topk->coarse)
		return sparse_encode(input->x, count, select_largest(input->x, count, chosen),
				     chosen, out);
	pairs = select_by_chunk(topk, input);
	return topk->coarse ? sparse_coarse_pack(&pairs, count, out)
			    : sparse_pack(pairs.indices, pairs.values, chosen, 0, count, out);
}

static int topk_pairs(const void *params, const unsigned char *bytes, size_t length, size_t first,
		      size_t count, struct compress_pairs *pairs, struct error *err)
{
	const struct topk_params *topk = params;

	return (topk->coarse ? sparse_coarse_unpack : sparse_unpack)(
		bytes, length, topk_chosen_of(topk, count), first, count, pairs, err);
}

static int topk_decode_add(const void *params, const unsigned char *bytes, size_t length,
			   float scale, float *y, size_t count, struct error *err)
{
	const struct topk_params *topk = params;
	size_t chosen = topk_chosen_of(topk, count);
	SCOPED(topk_pairs_release) struct compress_pairs pairs = { 0 };
	int status;

	if (!topk->coarse)
		return sparse_decode_add(bytes, length, chosen, scale, y, count, err);
	pairs = topk_pairs_new(chosen);
	status = topk_pairs(topk, bytes, length, 0, count, &pairs, err);
	for (size_t k = 0; k < pairs.count; k++)
		y[pairs.indices[k]] += scale * pairs.values[k];
	return status;
}

static void topk_advise(const void *params, const struct compress_conditions *conditions,
			struct buf *out)
{
	(void)params;
	sparse_advise(conditions, out);
}

static const struct compress_sparse sparse = { .chosen = topk_chosen_of, .pairs = topk_pairs };

const struct compressor compress_topk = {
	.entry = { .name = "topk",
		   .summary = "top-k sparsification with error feedback",
		   .options = options,
		   .params_size = sizeof(struct topk_params) },
	.payload = PAYLOAD_OPAQUE,
	.feedback = { .kind = FEEDBACK_CLASSIC, .corrected = true, .updates = true },
	.planning = { .advise = topk_advise },
	.sparse = &sparse,
	.bound = topk_bound,
	.encode = topk_encode,
	.decode_add = topk_decode_add,
};
