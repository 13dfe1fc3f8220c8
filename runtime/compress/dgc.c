/*
 * Top-k sparsification of gradients with momentum correction: Lin et al., "Deep gradient
 * compression", ICLR 2018. runtime/exchange/residual.h has the momentum correction and factor
 * masking; this file has the warm-up, in which the fraction sent decreases exponentially.
 */
#include "runtime/compress/core/compress.h"

#include <math.h>

#include "lib/base/buf.h"
#include "lib/base/numbers.h"
#include "lib/config/opt.h"
#include "runtime/compress/core/sparse.h"

struct dgc_params {
	double share;
	size_t warmup;
};

static const struct opt options[] = {
	{ "share", OPT_REAL, offsetof(struct dgc_params, share), "0",
	  "fraction of each tensor to send; 0: automatic (0.001, or more in short runs so that "
	  "each coordinate is sent five times)",
	  .min = 0, .max = 1, .was = "0.001" },
	{ "warmup", OPT_COUNT, offsetof(struct dgc_params, warmup), "0",
	  "warm-up steps, during which the fraction sent falls from 0.25 to `share`", 0, 1e12 },
	{ 0 },
};

static const double first_share = 0.25;

/*
 * The paper's thousandth is for 10^5 steps. In fewer, coordinates arrive late and all at once.
 * Three epochs of Fashion-MNIST, 8 ranks: 83 % with a thousandth, 85 with the share below, 87
 * without compression; by label, where a thousandth diverges, 83.
 */
static const double paper_share = 0.001, often = 5;

/* Without the length of training: the paper's. */
static double share_of(const struct dgc_params *dgc)
{
	return dgc->share > 0 ? dgc->share : paper_share;
}

static void fit(void *params, size_t steps)
{
	struct dgc_params *dgc = params;

	if (dgc->share == 0 && steps > 0)
		dgc->share = fmax(fmin(often / (double)steps, first_share), paper_share);
}

static bool dgc_needs_steps(const void *params)
{
	return ((const struct dgc_params *)params)->share == 0;
}

/* The maximum over all steps. */
static size_t most(const void *params, size_t count)
{
	const struct dgc_params *dgc = params;

	return sparse_share(dgc->warmup ? fmax(share_of(dgc), first_share) : share_of(dgc), count);
}

static size_t dgc_bound(const void *params, size_t count)
{
	return sparse_bound_upto(most(params, count), count);
}

static size_t dgc_encode(const void *params, const struct compress_input *input, unsigned char *out)
{
	double share = input->state ? (double)input->state[0] : share_of(params);
	size_t chosen = numbers_min(sparse_share(share, input->count), most(params, input->count));
	struct select_threshold selection = select_largest(input->x, input->count, chosen);

	return sparse_encode_any(input->x, input->count, selection, chosen, out);
}

static int dgc_decode_add(const void *params, const unsigned char *bytes, size_t length,
			  float scale, float *y, size_t count, struct error *err)
{
	return sparse_decode_any(bytes, length, most(params, count), scale, y, count, err);
}

static int dgc_pairs(const void *params, const unsigned char *bytes, size_t length, size_t first,
		     size_t count, struct compress_pairs *pairs, struct error *err)
{
	return sparse_unpack_any(bytes, length, most(params, count), first, count, pairs, err);
}

/* From 0.25 to the share, by a constant factor in each step of the warm-up. */
static void dgc_adapt(const void *params, const struct compress_step *step, float *state)
{
	const struct dgc_params *dgc = params;
	double done = step->step < dgc->warmup ? (double)step->step / (double)dgc->warmup : 1;
	double share = share_of(dgc);

	state[0] = (float)share;
	if (share < first_share)
		state[0] = (float)(first_share * pow(share / first_share, done));
}

static void dgc_advise(const void *params, const struct compress_conditions *conditions,
		       struct buf *out)
{
	const struct dgc_params *dgc = params;

	if (!sparse_advise(conditions, out) && dgc->share > 0 && dgc->share * conditions->steps < 1)
		buf_addf(out,
			 "compress.share is so small that most gradient values would never be sent "
			 "in %.0f steps; set compress.share=0 to choose it automatically",
			 conditions->steps);
}

static const struct compress_sparse sparse = { .chosen = most, .pairs = dgc_pairs };

const struct compressor compress_dgc = {
	.entry = { .name = "dgc",
		   .summary = "deep gradient compression: top-k with momentum correction",
		   .options = options,
		   .params_size = sizeof(struct dgc_params) },
	.payload = PAYLOAD_OPAQUE,
	.feedback = { .kind = FEEDBACK_MOMENTUM_CORRECTED, .updates = true },
	.planning = { .advise = dgc_advise, .fit = fit, .needs_steps = dgc_needs_steps },
	.adaptive = { .state_count = 1, .adapt = dgc_adapt },
	.sparse = &sparse,
	.bound = dgc_bound,
	.encode = dgc_encode,
	.decode_add = dgc_decode_add,
};
