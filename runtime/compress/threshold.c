/* Sparsification by a constant magnitude threshold, with a variable number of coordinates. */
#include "runtime/compress/core/compress.h"

#include <math.h>

#include "lib/base/error.h"
#include "lib/config/opt.h"
#include "runtime/compress/core/sparse.h"

struct threshold_params {
	double tau;
};

static const struct opt options[] = {
	{ "tau", OPT_REAL, offsetof(struct threshold_params, tau), "0",
	  "send only coordinates of at least this magnitude; 0: 0.001, or 0.005 if compress.target "
	  "selects updates",
	  0, 1e30, .was = "0.001" },
	{ 0 },
};

static bool is_given(const void *params)
{
	return ((const struct threshold_params *)params)->tau > 0;
}

/* The floor keeps zeros from being sent. */
static struct select_threshold reaching(const void *params, const struct compress_input *input)
{
	const struct threshold_params *threshold = params;
	double tau = is_given(params) ? fmax(threshold->tau, 1e-30)
		     : input->updates ? 0.005
				      : 0.001;

	return (struct select_threshold){ .size = select_size((float)tau), .equal = UINT32_MAX };
}

static size_t threshold_bound(const void *params, size_t count)
{
	(void)params;
	return sparse_bound_upto(count, count);
}

static size_t threshold_encode(const void *params, const struct compress_input *input,
			       unsigned char *out)
{
	struct select_threshold selection = reaching(params, input);
	size_t chosen = 0;

	for (size_t i = 0; i < input->count; i++)
		chosen += select_size(input->x[i]) >= selection.size;
	return sparse_encode_any(input->x, input->count, selection, chosen, out);
}

static int threshold_decode_add(const void *params, const unsigned char *bytes, size_t length,
				float scale, float *y, size_t count, struct error *err)
{
	(void)params;
	return sparse_decode_any(bytes, length, count, scale, y, count, err);
}

static int threshold_pairs(const void *params, const unsigned char *bytes, size_t length,
			   size_t first, size_t count, struct compress_pairs *pairs,
			   struct error *err)
{
	(void)params;
	return sparse_unpack_any(bytes, length, count, first, count, pairs, err);
}

static const struct compress_sparse sparse = { .chosen = sparse_all, .pairs = threshold_pairs };

const struct compressor compress_threshold = {
	.entry = { .name = "threshold",
		   .summary = "sparsification by a magnitude threshold, with error feedback",
		   .options = options,
		   .params_size = sizeof(struct threshold_params) },
	.payload = PAYLOAD_OPAQUE,
	.feedback = { .kind = FEEDBACK_CLASSIC, .updates = true, .absolute = is_given },
	.sparse = &sparse,
	.bound = threshold_bound,
	.encode = threshold_encode,
	.decode_add = threshold_decode_add,
};
