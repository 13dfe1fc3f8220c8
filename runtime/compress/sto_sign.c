/* Stochastic signs: plus with probability (b + x) / 2b, so that b times the expected sign is x. Jin
 * et al., "Stochastic-sign SGD for federated learning with theoretical guarantees". */
#include "runtime/compress/core/compress.h"

#include "lib/config/opt.h"
#include "runtime/compress/core/bits.h"
#include "runtime/compress/core/votes.h"

enum { SCALE = 4 /* bytes */ };

enum largest { OF_RANKS, OF_MESSAGE };

struct sto_sign_params {
	double b, clip;
	bool vote;
	int largest;
};

#define ROW(field) offsetof(struct sto_sign_params, field)

static const char *const largest_of[] = { "ranks", "message", NULL };

static const struct opt options[] = {
	{ "b", OPT_REAL, ROW(b), "0", "absolute clipping threshold; 0: derive it from `clip`",
	  .min = 0, .max = 1e30 },
	{ "clip", OPT_REAL, ROW(clip), "0.5",
	  "clipping threshold as a multiple of the tensor's RMS; 0: no clipping", .min = 0,
	  .max = 1e6, .was = "0" },
	{ "largest", OPT_CHOICE, ROW(largest), "ranks",
	  "scale votes by the largest magnitude across all ranks, or within each message",
	  .choices = largest_of },
	{ "vote", OPT_BOOL, ROW(vote), "yes",
	  "take a majority vote on each sign; no: sum the signs, scaled by the threshold `b`" },
	{ 0 }
};

static size_t header(const struct sto_sign_params *params)
{
	return params->b > 0 || params->vote ? 0 : SCALE;
}

static size_t sto_sign_bound(const void *params, size_t count)
{
	return count ? header(params) + bits_size(count, 1) : 0;
}

static enum vote vote(const void *params)
{
	const struct sto_sign_params *sto_sign = params;

	if (!sto_sign->vote)
		return VOTE_NO;
	return sto_sign->b > 0 || sto_sign->largest == OF_MESSAGE ? VOTE_SIGNS : VOTE_SIZED;
}

/* Clips large elements: a few of them would make the signs of all others mostly random.
 * Fashion-MNIST, 8 ranks: 80 % with 2.5, 84 with 1, 86 with 0.5. */
static float clipped(const void *params, const float *x, size_t count)
{
	const struct sto_sign_params *sto_sign = params;

	return codes_clipped(x, count, sto_sign->clip);
}

static float sto_sign_size_of(const struct sto_sign_params *params,
			      const struct compress_input *input)
{
	if (params->b > 0)
		return (float)params->b;
	if (vote(params) == VOTE_SIZED && input->size > 0)
		return input->size;
	return clipped(params, input->x, input->count);
}

static size_t sto_sign_encode(const void *params, const struct compress_input *input,
			      unsigned char *out)
{
	struct codes_plan plan = { .kernel = kernels()->code_votes,
				   .rng = &input->rng,
				   .first = input->first };
	float size;

	if (input->count == 0)
		return 0;
	size = sto_sign_size_of(params, input);
	if (header(params) > 0)
		codes_put_scale(out, size);
	plan.rule.scale = size > 0 ? size : 1;
	codes_encode(&plan, input->x, input->count, 1, out + header(params));
	return sto_sign_bound(params, input->count);
}

static int sto_sign_decode_add(const void *params, const unsigned char *bytes, size_t length,
			       float scale, float *y, size_t count, struct error *err)
{
	const struct sto_sign_params *sto_sign = params;
	float size = sto_sign->vote ? 1 : (float)sto_sign->b;

	return votes_decode_add(bytes, length, header(params), size, scale, y, count, err);
}

static void sto_sign_advise(const void *params, const struct compress_conditions *conditions,
			    struct buf *out)
{
	if (vote(params) != VOTE_NO)
		votes_advise(conditions, 0.003, out);
}

const struct compressor compress_sto_sign = {
	.entry = { .name = "sto_sign",
		   .summary = "random signs, with probabilities based on magnitude: 1 bit",
		   .options = options,
		   .params_size = sizeof(struct sto_sign_params) },
	.payload = PAYLOAD_OPAQUE,
	.planning = { .advise = sto_sign_advise },
	.bound = sto_sign_bound,
	.encode = sto_sign_encode,
	.decode_add = sto_sign_decode_add,
	.vote = vote,
	.size = clipped,
};
