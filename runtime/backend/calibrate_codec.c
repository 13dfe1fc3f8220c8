/* Measures the throughput and ratio of a recipe's compressor on synthetic gradients. */
#include "lib/base/scoped.h"
#include "runtime/backend/calibrate.h"

#include <assert.h>
#include <math.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/plan/cost.h"
#include "lib/system/clock.h"
#include "runtime/device/rng.h"
#include "runtime/exchange/coder.h"
#include "runtime/job/job.h"
#include "runtime/job/job_auto.h"
#include "runtime/job/job_model.h"
#include "runtime/model/model.h"

/* The throughput is constant from COUNT_MOST elements on. */
enum { ROUNDS = 4, COUNT_MOST = 1 << 19 };

static const double MOMENT_S = 0.05;

static const enum cost_method ways[] = {
	[EXCHANGE_AUTO] = COST_CHOSEN,
	[EXCHANGE_GATHER] = COST_GATHER,
	[EXCHANGE_OWNERS] = COST_OWNERS,
	[EXCHANGE_SPARSE] = COST_SPARSE,
};

/* Products of two normal variables: heavy-tailed, with most values near zero, like gradients. */
static void calibrate_codec_fill(float *x, size_t count, uint64_t seed)
{
	struct rng rng = rng_make(seed, RNG_DATA, 0, 0);

	for (size_t i = 0; i < count; i++)
		x[i] = (float)(rng_normal(&rng, 2 * i) * rng_normal(&rng, 2 * i + 1) * 1e-3);
}

struct trial {
	struct coder *coder;
	float *x, *y;
	size_t count;
	unsigned char *message;
	size_t length;
	double encode_s, decode_s;
};

static void once(struct trial *trial, size_t step)
{
	struct error err;
	double begun = clock_now(), encoded;
	int status;

	coder_begin(trial->coder, step, 1, 0, trial->x, trial->count);
	trial->length = coder_encode(trial->coder, 0, trial->x, trial->count, trial->message, &err);
	assert(trial->length > 0); /* all are finite */
	encoded = clock_now();
	status = coder_decode(trial->coder, trial->message, trial->length, 1, 0, trial->y,
			      trial->count, &err);
	assert(status == 0); /* the payload comes from encode */
	(void)status;
	trial->encode_s = encoded - begun;
	trial->decode_s = clock_now() - encoded;
}

/* Takes the fastest round, as others may have been disturbed. */
static void calibrate_codec_run(struct trial *trial, struct cost_codec *out)
{
	double bytes = (double)(trial->count * sizeof(float)), end = clock_now() + MOMENT_S;
	double encode_s = INFINITY, decode_s = INFINITY;
	size_t round = 0, length;
	struct error err;

	do {
		once(trial, round);
		encode_s = fmin(encode_s, trial->encode_s);
		decode_s = fmin(decode_s, trial->decode_s);
	} while (++round < ROUNDS || clock_now() < end);
	length = coder_encode_sum(trial->coder, 0, trial->x, trial->count, trial->message, &err);
	out->ratio = (double)trial->length / bytes;
	out->sum_ratio = (double)length / bytes;
	out->encode_s = encode_s / bytes;
	out->decode_s = decode_s / bytes;
}

/* True if a rank decodes its own messages, too. */
static bool looks_back(const struct job *job)
{
	enum feedback feedback = exchange_feedback(&job->exchange_params, &job->compressor);

	return feedback == FEEDBACK_CLASSIC || feedback == FEEDBACK_MOMENTUM_CORRECTED;
}

/* Fraction of coordinates sent; 0: all. */
static double chosen_part(const struct trial *trial)
{
	size_t chosen = coder_chosen(trial->coder, 0, trial->count);

	return chosen < trial->count ? (double)chosen / (double)trial->count : 0;
}

/* Encodes a step after any warm-up. A tenth of the coordinates is just above the limit. */
static bool is_very_sparse(struct trial *trial)
{
	struct coder_piece piece;
	size_t span = 0;

	while (coder_next(trial->coder, 0, trial->count, &span, &piece)) {
		if (!piece.compressor->sparse)
			continue;
		once(trial, INT32_MAX);
		return trial->length < trial->count * sizeof(float) / 10;
	}
	return false;
}

static bool has_payload(const struct coder *coder, size_t count, enum payload payload)
{
	struct coder_piece piece;
	size_t span = 0;

	while (coder_next(coder, 0, count, &span, &piece))
		if (piece.compressor->payload == payload)
			return true;
	return false;
}

static void calibrate_factors(struct cost_codec *out, const struct coder *coder, size_t whole,
			      double flops_per_s)
{
	static const double SCALE_BITS = 0.2, ROUNDING_S = 12e-9; /* per value */
	struct cost_factors factors = { 0 };
	struct coder_piece piece;
	size_t span = 0;
	double seconds = 0;

	out->way = COST_FACTORS;
	while (coder_next(coder, 0, whole, &span, &piece)) {
		const struct compressor *scheme = piece.compressor;
		size_t rows = scheme->rank ? piece.span->rows : 0;
		double bits = scheme->width ? (double)scheme->width(piece.params) : 0;
		double ratio = (bits > 0 ? (bits + SCALE_BITS) / 32 : 1) / (double)whole;

		factors.left = factors.right = 0;
		cost_factors_add(&factors,
				 rows ? scheme->rank(piece.params, rows, piece.count / rows) : 0,
				 rows, piece.count);
		out->ratio += factors.left * ratio;
		out->sum_ratio += factors.right * ratio;
		if (bits > 0)
			seconds += (factors.left + factors.right) / (double)whole * ROUNDING_S;
	}
	seconds += cost_factors_seconds(&factors, flops_per_s, false);
	out->encode_s = out->decode_s = seconds / (2 * sizeof(float));
}

void calibrate_codec(struct cost_codec *out, const struct job *job, const struct model *model,
		     size_t steps, size_t ranks_here)
{
	size_t whole = model_count(model);
	double crowd = calibrate_crowding(ranks_here);
	struct coder_env env = { .compressor = &job->compressor,
				 .rules = &job->compress_rules,
				 .seed = job->params.seed,
				 .count = whole,
				 .steps = steps };
	struct trial trial = { .count = whole < COUNT_MOST ? whole : COUNT_MOST };
	SCOPED_FREE struct coder_span *spans = job_spans(model, &env.span_count);
	bool factors, opaque;

	*out = (struct cost_codec){ 0 };
	env.spans = spans;
	trial.coder = coder_new(&env);
	factors = has_payload(trial.coder, whole, PAYLOAD_FACTORS);
	opaque = has_payload(trial.coder, whole, PAYLOAD_OPAQUE);
	if (factors && !opaque)
		calibrate_factors(out, trial.coder, whole, job_flops_per_s(job, ranks_here));
	if (opaque && !factors) {
		trial.x = xaligned(trial.count * sizeof(float));
		trial.y = xaligned(trial.count * sizeof(float));
		trial.message = xmalloc(coder_bound(trial.coder, 0, trial.count) +
					coder_sum_bound(trial.coder, 0, trial.count));
		calibrate_codec_fill(trial.x, trial.count, job->params.seed);
		if (coder_bound(trial.coder, 0,
				trial.count)) /* rules may select factors for all tensors */
			calibrate_codec_run(&trial, out);
		out->feedback = looks_back(job);
		out->chosen = chosen_part(&trial);
		out->very_sparse = is_very_sparse(&trial);
		out->way = ways[job->exchange_params.collective];
		out->bucket_bytes = (double)job->sync_params.bucket_bytes;
	}
	out->encode_s *= crowd;
	out->decode_s *= crowd;
	free(trial.x);
	free(trial.y);
	free(trial.message);
	coder_free(trial.coder);
}
