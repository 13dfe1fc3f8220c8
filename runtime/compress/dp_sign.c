/*
 * Differentially private signs of x plus normal noise: the Gaussian mechanism (Dwork and Roth,
 * 2014, theorem A.1) on a message whose Euclidean norm is at most `clip`, of which only signs are
 * sent. Each is drawn as one bit with its probability. Two messages differ by 2 clip at most. The
 * guarantee holds only if nobody else can reproduce the noise.
 */
#include "runtime/compress/core/compress.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/config/opt.h"
#include "lib/system/digest.h"
#include "lib/system/log.h"
#include "runtime/compress/core/bits.h"
#include "runtime/compress/core/privacy.h"
#include "runtime/compress/core/votes.h"
#include "runtime/device/cpu.h"

enum noise { NOISE_SECRET, NOISE_SEEDED };

struct dp_sign_params {
	double clip, epsilon, delta;
	bool vote;
	int noise;
};

#define ROW(field) offsetof(struct dp_sign_params, field)

static const char *const noises[] = { "secret", "seeded", NULL };

static const struct opt options[] = {
	{ "clip", OPT_REAL, ROW(clip), "0",
	  "clip each message to this norm; 0: normalise every message", .min = 0, .max = 1e9,
	  .was = "1" },
	{ "epsilon", OPT_REAL, ROW(epsilon), "0.5",
	  "privacy loss per message; smaller is more private", .min = 1e-6, .max = 1e6 },
	{ "delta", OPT_REAL, ROW(delta), "1e-5", "probability that the epsilon guarantee fails",
	  .min = 1e-12, .max = 0.5 },
	{ "vote", OPT_BOOL, ROW(vote), "yes",
	  "take a majority vote on each sign; no: sum the scaled signs" },
	{ "noise", OPT_CHOICE, ROW(noise), "secret",
	  "source of the noise; seeded: reproducible, but not private", .choices = noises },
	{ 0 }
};

/* Norm of all messages if `clip` is 0: signs do not depend on it, and with a common threshold short
 * messages would drown in noise. */
static double longest(const struct dp_sign_params *params)
{
	return params->clip > 0 ? params->clip : 1;
}

/* The theorem holds for epsilon up to 1. Above, the noise is the exact minimum, see
 * runtime/compress/core/privacy.h. */
static double noise_of(const struct dp_sign_params *params)
{
	double clip = longest(params);

	if (params->epsilon > 1)
		return 2 * clip / privacy_distance(params->epsilon, params->delta);
	return 2 * clip / params->epsilon * sqrt(2 * log(1.25 / params->delta));
}

/* Unbiased for small x: the normal density at 0 is 1 / (sqrt(2 pi) noise). */
static double dp_sign_size_of(const struct dp_sign_params *params)
{
	if (params->vote)
		return 1;
	return sqrt(acos(-1) / 2) * noise_of(params);
}

static size_t dp_sign_bound(const void *params, size_t count)
{
	(void)params;
	return bits_size(count, 1);
}

static enum vote vote(const void *params)
{
	return ((const struct dp_sign_params *)params)->vote ? VOTE_SIGNS : VOTE_NO;
}

/* All slices of a tensor are one message. */
static double dp_sign_norm_of(const struct compress_input *input)
{
	return input->norm > 0 ? input->norm : sqrt(cpu_sum_squares(input->x, input->count));
}

/* Replaces the words of the seed, which every rank knows, with words that are never stored. Without
 * them, no message may leave this rank. */
static void code_secret_votes(const struct code_rule *rule, const float *x, const uint32_t *seeded,
			      uint16_t *codes, size_t count)
{
	uint32_t words[CODES_BLOCK];
	struct error err;

	(void)seeded;
	if (random_bytes(words, count * sizeof(*words), &err) < 0) {
		log_error("dp_sign: %s", err.text);
		abort();
	}
	kernels()->code_normal_votes(rule, x, words, codes, count);
}

static size_t dp_sign_encode(const void *params, const struct compress_input *input,
			     unsigned char *out)
{
	const struct dp_sign_params *dp_sign = params;
	double norm = dp_sign_norm_of(input);
	bool as_it_is = norm == 0 || (dp_sign->clip > 0 && norm <= dp_sign->clip);
	double factor = as_it_is ? 1 : longest(dp_sign) / norm;
	struct codes_plan plan = { .kernel = code_secret_votes, .first = input->first };

	if (dp_sign->noise == NOISE_SEEDED) {
		plan.kernel = kernels()->code_normal_votes;
		plan.rng = &input->rng;
	}
	plan.rule.scale = (float)(factor / noise_of(dp_sign));
	codes_encode(&plan, input->x, input->count, 1, out);
	return dp_sign_bound(params, input->count);
}

static int dp_sign_decode_add(const void *params, const unsigned char *bytes, size_t length,
			      float scale, float *y, size_t count, struct error *err)
{
	return votes_decode_add(bytes, length, 0, (float)dp_sign_size_of(params), scale, y, count,
				err);
}

static double spent(const void *params, double messages)
{
	const struct dp_sign_params *dp_sign = params;
	double distance = 2 * longest(dp_sign) / noise_of(dp_sign);

	if (dp_sign->noise == NOISE_SEEDED)
		return INFINITY;
	return privacy_epsilon(distance * sqrt(messages), dp_sign->delta);
}

static void dp_sign_advise(const void *params, const struct compress_conditions *conditions,
			   struct buf *out)
{
	const struct dp_sign_params *dp_sign = params;
	const double few = 100, faint = 1000; /* ranks; epsilon */

	if (dp_sign->vote)
		votes_advise(conditions, 0.003, out);
	if (!conditions->uneven_labels && conditions->ranks < few && dp_sign->epsilon < faint)
		buf_addf(out,
			 "%swith so few ranks, the privacy noise overwhelms the gradients; the "
			 "model will learn with compress.epsilon=100000, but that gives almost no "
			 "privacy",
			 out->length ? "; " : "");
}

const struct compressor compress_dp_sign = {
	.entry = { .name = "dp_sign",
		   .summary = "differentially private signs: 1 bit",
		   .options = options,
		   .params_size = sizeof(struct dp_sign_params) },
	.payload = PAYLOAD_OPAQUE,
	.planning = { .advise = dp_sign_advise },
	.bound = dp_sign_bound,
	.encode = dp_sign_encode,
	.decode_add = dp_sign_decode_add,
	.vote = vote,
	.spent = spent,
};
