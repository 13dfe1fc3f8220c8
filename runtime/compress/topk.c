/* Top-k sparsification: the coordinates of largest magnitude, a constant number per span. */
#include "runtime/compress/core/compress.h"

#include "lib/base/error.h"
#include "lib/config/opt.h"
#include "runtime/compress/core/sparse.h"

struct topk_params {
	double share;
	size_t count;
};

static const struct opt options[] = {
	{ "share", OPT_REAL, offsetof(struct topk_params, share), "0.01",
	  "fraction of each tensor to send (at least one coordinate)", 1e-9, 1 },
	{ "count", OPT_COUNT, offsetof(struct topk_params, count), "0",
	  "number of coordinates to send per tensor; 0: use the fraction `share`" },
	{ 0 },
};

static size_t topk_chosen_of(const void *params, size_t count)
{
	const struct topk_params *topk = params;
	if (topk->count)
		return topk->count < count ? topk->count : count;
	return sparse_share(topk->share, count);
}

static size_t topk_bound(const void *params, size_t count)
{
	return sparse_bound(topk_chosen_of(params, count), count);
}

static size_t topk_encode(const void *params, const struct compress_input *input,
			  unsigned char *out)
{
	size_t chosen = topk_chosen_of(params, input->count);
	struct selection selection = select_largest(input->x, input->count, chosen);

	return sparse_encode(input->x, input->count, selection, chosen, out);
}

static int topk_decode_add(const void *params, const unsigned char *bytes, size_t length,
			   float scale, float *y, size_t count, struct error *err)
{
	return sparse_decode_add(bytes, length, topk_chosen_of(params, count), scale, y, count,
				 err);
}

static int topk_pairs(const void *params, const unsigned char *bytes, size_t length, size_t first,
		      size_t count, struct compress_pairs *pairs, struct error *err)
{
	return sparse_unpack(bytes, length, topk_chosen_of(params, count), first, count, pairs,
			     err);
}

static double topk_left_out(const void *params, const struct compress_input *input)
{
	size_t chosen = topk_chosen_of(params, input->count);

	return sparse_error(input->x, input->count, select_largest(input->x, input->count, chosen));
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
	.feedback = { .kind = FEEDBACK_CLASSIC, .corrected = true },
	.planning = { .advise = topk_advise },
	.sparse = &sparse,
	.bound = topk_bound,
	.encode = topk_encode,
	.decode_add = topk_decode_add,
	.error = topk_left_out,
};
