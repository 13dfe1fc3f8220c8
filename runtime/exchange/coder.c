/* Encodes ranges of a block as messages, tensor by tensor. */
#include "runtime/exchange/coder.h"

#include <math.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/base/slice.h"
#include "lib/config/registry.h"
#include "runtime/compress/core/codes.h"
#include "runtime/compress/core/levels.h"
#include "runtime/compress/core/moments.h"
#include "runtime/compress/core/rounding.h"
#include "runtime/compress/core/rules.h"
#include "runtime/compress/core/sums.h"
#include "runtime/compress/core/votes.h"
#include "runtime/device/cpu.h"
#include "runtime/exchange/payloads.h"
#include "runtime/exchange/scheme.h"

enum { DEFAULT, EXACT, FIRST_RULE }; /* indices of the schemes of a coder */

/* A piece whose encoding depends on all of its values. */
struct measure {
	size_t offset, count;
	double norm;
};

struct coder {
	struct coder_env env;
	struct coder_span whole;  /* the only span, if env has none */
	struct coder_span *spans; /* [span_count]: those of env, some of them merged */
	size_t span_count, padded;
	unsigned char *encoded; /* see coder_offload; may be NULL */
	struct part exact;
	struct compress_link link; /* bytes_per_s 0: unknown */
	bool uneven;
	struct scheme *schemes; /* [scheme_count]: of all tensors, of uncompressed ones, of rules */
	size_t scheme_count;
	struct scheme **scheme_of; /* [span_count] */
	struct measure *measures;  /* [measure_count] pieces of the current vectors */
	float *sizes;		   /* [measure_count] their maximum sizes over all ranks */
	size_t measure_count;
	float *states; /* [state_count]; NULL: none */
	size_t state_count;
	size_t step;
	bool begun;		     /* a step has begun, with its first vector */
	uint64_t bytes, coordinates; /* encoded so far */
};

static void make_schemes(struct coder *coder)
{
	const struct compress_rules *rules = coder->env.rules;
	size_t at = 0, steps = coder->env.steps;
	SCOPED_BUF struct buf note = { 0 }; /* the orchestrator logs the same text */

	coder->scheme_count = FIRST_RULE + (rules ? rules->count : 0);
	coder->schemes = xcalloc(coder->scheme_count, sizeof(*coder->schemes));
	coder->exact = part_default(&compressors, "none");
	coder->schemes[DEFAULT] = scheme_open(coder->env.compressor, steps);
	coder->schemes[EXACT] = scheme_open(&coder->exact, steps);
	for (size_t i = FIRST_RULE; i < coder->scheme_count; i++)
		coder->schemes[i] = scheme_open(&rules->items[i - FIRST_RULE].scheme, steps);
	for (size_t i = 0; i < coder->scheme_count; i++) {
		if (coder->env.of_factors && coder->schemes[i].compressor->width)
			coder->schemes[i].compressor = &compress_rounding;
		coder->state_count += scheme_states(&coder->schemes[i]);
	}
	if (coder->state_count)
		coder->states = xcalloc(coder->state_count, sizeof(*coder->states));
	for (size_t i = 0; i < coder->scheme_count; i++) {
		size_t count = scheme_states(&coder->schemes[i]);

		coder->schemes[i].state = count ? coder->states + at : NULL;
		at += count;
		scheme_derive(&coder->schemes[i], &coder->env.network, coder->env.rank, &note);
		coder->uneven |= coder->schemes[i].uneven;
	}
}

static struct scheme *scheme_for(struct coder *coder, const struct coder_span *span)
{
	const struct compress_rules *rules = coder->env.rules;
	const struct compress_rule *rule = NULL;

	if (span->exact)
		return &coder->schemes[EXACT];
	if (rules)
		rule = compress_rules_find(rules, span->name);
	return &coder->schemes[rule ? FIRST_RULE + (size_t)(rule - rules->items) : DEFAULT];
}

static void add_span(struct coder *coder, const struct coder_span *span)
{
	struct scheme *scheme = scheme_for(coder, span);
	size_t last = coder->span_count - 1;

	if (scheme->joint && coder->span_count && coder->scheme_of[last] == scheme) {
		coder->spans[last].count += span->count;
		return;
	}
	coder->scheme_of[coder->span_count] = scheme;
	coder->spans[coder->span_count] = *span;
	coder->spans[coder->span_count++].padded = coder->padded;
	coder->padded += slice_round_up(span->count, CODER_GRID);
}

struct coder *coder_new(const struct coder_env *env)
{
	struct coder *coder = xcalloc(1, sizeof(*coder));

	coder->env = *env;
	coder->whole = (struct coder_span){ .name = "the block", .count = env->count };
	if (!env->spans) {
		coder->env.spans = &coder->whole;
		coder->env.span_count = 1;
	}
	make_schemes(coder);
	coder->link = compress_network_link(&env->network, env->rank);
	coder->scheme_of = xcalloc(coder->env.span_count, sizeof(struct scheme *));
	coder->spans = xcalloc(coder->env.span_count, sizeof(*coder->spans));
	for (size_t i = 0; i < coder->env.span_count; i++)
		add_span(coder, &coder->env.spans[i]);
	return coder;
}

void coder_free(struct coder *coder)
{
	if (!coder)
		return;
	part_release(&coder->exact);
	for (size_t i = 0; i < coder->scheme_count; i++)
		scheme_release(&coder->schemes[i]);
	free(coder->schemes);
	free(coder->scheme_of);
	free(coder->spans);
	free(coder->sizes);
	free(coder->measures);
	free(coder->states);
	free(coder);
}

size_t coder_padded(const struct coder *coder)
{
	return coder->padded;
}

void coder_offload(struct coder *coder, unsigned char *encoded)
{
	coder->encoded = encoded;
}

bool coder_next(const struct coder *coder, size_t offset, size_t count, size_t *span,
		struct coder_piece *piece)
{
	while (*span < coder->span_count) {
		const struct scheme *scheme = coder->scheme_of[*span];
		const struct coder_span *at = &coder->spans[(*span)++];
		size_t start = at->offset > offset ? at->offset : offset;
		size_t end = numbers_min(at->offset + at->count, offset + count);

		if (end <= start)
			continue;
		*piece = (struct coder_piece){ .span = at,
					       .offset = start,
					       .count = end - start,
					       .compressor = scheme->compressor,
					       .params = scheme->params,
					       .vote = scheme->vote,
					       .padded = at->padded + (start - at->offset) };
		if (coder->encoded && !at->exact)
			piece->encoded =
				coder->encoded + levels_length(piece->params, piece->padded);
		return true;
	}
	return false;
}

bool coder_is_lossy(const struct coder *coder, size_t offset, size_t count)
{
	struct coder_piece piece;
	size_t span = 0;

	if (coder->scheme_count == FIRST_RULE && /* the vector may then lie outside the block */
	    coder->schemes[DEFAULT].compressor->payload == PAYLOAD_SUMS)
		return false;
	while (coder_next(coder, offset, count, &span, &piece))
		if (piece.compressor->payload != PAYLOAD_SUMS)
			return true;
	return false;
}

bool coder_is_uneven(const struct coder *coder)
{
	return coder->uneven;
}

float *coder_state(struct coder *coder, size_t *count)
{
	for (size_t i = 0; i < coder->scheme_count; i++)
		scheme_close_step(&coder->schemes[i]);
	*count = coder->state_count;
	return coder->states;
}

static void begin_step(struct coder *coder, size_t step)
{
	if (coder->begun && step == coder->step)
		return;
	coder->begun = true;
	coder->step = step;
	for (size_t i = 0; i < coder->scheme_count; i++)
		scheme_begin_step(&coder->schemes[i], step, coder->env.steps, coder->env.schedule);
}

void coder_begin(struct coder *coder, size_t step, double scale, size_t offset, const float *x,
		 size_t count)
{
	struct coder_piece piece;

	begin_step(coder, step);
	for (size_t span = 0; coder->states && coder_next(coder, offset, count, &span, &piece);)
		if (coder->scheme_of[span - 1]->state)
			moments_add(&coder->scheme_of[span - 1]->moments, scale,
				    x + (piece.offset - offset), piece.count);
}

void coder_end(struct coder *coder, int ranks, double scale, size_t offset, const float *x,
	       size_t count)
{
	struct coder_piece piece;

	for (size_t span = 0; coder->states && coder_next(coder, offset, count, &span, &piece);)
		if (coder->scheme_of[span - 1]->state)
			moments_add_mean(&coder->scheme_of[span - 1]->moments, ranks, scale,
					 x + (piece.offset - offset), piece.count);
}

static double epsilon_of(const struct coder *coder)
{
	double epsilon = 0;

	for (size_t i = 0; i < coder->scheme_count; i++)
		epsilon += scheme_epsilon(&coder->schemes[i], coder->step + 1);
	for (size_t i = 0; i < coder->env.span_count && epsilon > 0; i++)
		if (coder->env.spans[i].exact) /* sent without noise */
			return 0;
	return isfinite(epsilon) ? epsilon : 0;
}

struct coder_report coder_report(const struct coder *coder)
{
	return (struct coder_report){
		.bytes = coder->bytes,
		.coordinates = coder->coordinates,
		.level = coder->states ? (double)coder->states[0] : 0,
		.epsilon = epsilon_of(coder),
	};
}

void coder_count(struct coder *coder, size_t bytes, size_t count)
{
	coder->bytes += bytes;
	coder->coordinates += count;
}

/* The next piece encoded in messages: skips PAYLOAD_FACTORS. */
static bool next_coded(const struct coder *coder, size_t offset, size_t count, size_t *span,
		       struct coder_piece *piece)
{
	while (coder_next(coder, offset, count, span, piece))
		if (piece->compressor->payload != PAYLOAD_FACTORS)
			return true;
	return false;
}

size_t coder_bound(const struct coder *coder, size_t offset, size_t count)
{
	struct coder_piece piece;
	size_t bytes = 0, span = 0;

	while (next_coded(coder, offset, count, &span, &piece))
		bytes += PAYLOADS_PREFIX + piece.compressor->bound(piece.params, piece.count);
	return bytes;
}

/* The sum of votes is a majority vote, encoded as votes. */
static struct sums sums_for(const struct coder_piece *piece, const float *state)
{
	return piece->vote == VOTE_NO
		       ? sums_of(piece->compressor, piece->params, state, piece->count)
		       : (struct sums){ 0 };
}

size_t coder_sum_bound(const struct coder *coder, size_t offset, size_t count)
{
	const float most = SUMS_WIDTH_MOST; /* independent of the state */
	struct coder_piece piece;
	size_t bytes = 0, span = 0;

	while (next_coded(coder, offset, count, &span, &piece)) {
		bool adapts = coder->scheme_of[span - 1]->state && !piece.compressor->sparse;
		struct sums sums = sums_for(&piece, adapts ? &most : NULL);

		bytes += PAYLOADS_PREFIX +
			 (sums.width > 0 || sums.chosen
				  ? sums_bound(&sums, piece.count)
				  : piece.compressor->bound(piece.params, piece.count));
	}
	return bytes;
}

/* Name of the tensor at block[offset]. */
static const char *name_at(const struct coder *coder, size_t offset)
{
	const struct coder_span *span = coder->env.spans;

	while (offset >= span->offset + span->count)
		span++;
	return span->name;
}

int coder_check(const struct coder *coder, const struct coder_piece *piece, const float *x,
		struct error *err)
{
	size_t at = 0;

	if (x ? codes_finite(x, piece->count)
	      : levels_scale(piece->params, piece->encoded, piece->count, 1))
		return 0;
	while (x && isfinite(x[at]))
		at++;
	error_set(err, "step %zu: '%s' contains NaN or infinite values", coder->step,
		  name_at(coder, piece->offset + at));
	err->kind = ERROR_UNSENDABLE; /* messages of other ranks may have corrupted the weights */
	return -1;
}

/* Random numbers depend on places in tensors: slices have the same ones as the whole tensor. */
static struct compress_input input_of(const struct coder *coder, size_t span,
				      const struct coder_piece *piece, const float *x)
{
	uint64_t which = (uint64_t)coder->env.rank << 40 | piece->span->offset;
	struct compress_input input = {
		.x = x,
		.count = piece->count,
		.first = piece->offset - piece->span->offset,
		.rng = rng_make(coder->env.seed, RNG_COMPRESS, which, coder->step),
		.state = coder->scheme_of[span]->state,
		.link = coder->link.bytes_per_s > 0 ? &coder->link : NULL,
		.updates = coder->env.updates,
	};

	for (size_t i = 0; i < coder->measure_count; i++) {
		const struct measure *measure = &coder->measures[i];

		if (piece->offset >= measure->offset &&
		    piece->offset < measure->offset + measure->count) {
			input.size = coder->sizes[i];
			input.norm = measure->norm;
		}
	}
	return input;
}

/* Encodes a piece of a sum; returns true if its encoding differs from that of messages. */
static bool encode_sum(const struct coder_piece *piece, const struct compress_input *input,
		       unsigned char *out, size_t *length)
{
	struct sums sums = sums_for(piece, input->state);
	bool otherwise = sums.width > 0 || sums.chosen > 0;

	if (piece->vote != VOTE_NO)
		*length = votes_encode(input->x, input->count, out);
	else
		*length = otherwise ? sums_encode(&sums, input, out)
				    : piece->compressor->encode(piece->params, input, out);
	return otherwise;
}

static size_t coder_encode_pieces(const struct coder *coder, size_t offset, const float *x,
				  size_t count, bool is_sum, unsigned char *out, struct error *err)
{
	unsigned char *begin = out;
	struct coder_piece piece;
	size_t span = 0;

	while (next_coded(coder, offset, count, &span, &piece)) {
		const float *part = x + (piece.offset - offset);
		struct compress_input input = input_of(coder, span - 1, &piece, part);
		unsigned char *payload = out + PAYLOADS_PREFIX;
		bool as_sum = false, copies = piece.encoded && !is_sum;
		size_t length = copies ? levels_length(piece.params, piece.count) : 0;

		if (coder_check(coder, &piece, copies ? NULL : part, err) < 0)
			return 0;
		if (copies)
			memcpy(payload, piece.encoded, length);
		else if (is_sum)
			as_sum = encode_sum(&piece, &input, payload, &length);
		else
			length = piece.compressor->encode(piece.params, &input, payload);
		payloads_put_prefix(out, length, as_sum);
		out = payload + length;
	}
	return (size_t)(out - begin);
}

size_t coder_encode(struct coder *coder, size_t offset, const float *x, size_t count,
		    unsigned char *out, struct error *err)
{
	size_t bytes = coder_encode_pieces(coder, offset, x, count, false, out, err);

	if (bytes)
		coder_count(coder, bytes, count);
	return bytes;
}

size_t coder_encode_sum(struct coder *coder, size_t offset, const float *x, size_t count,
			unsigned char *out, struct error *err)
{
	size_t bytes = coder_encode_pieces(coder, offset, x, count, true, out, err);

	if (bytes)
		coder_count(coder, bytes, count);
	return bytes;
}

void coder_clear_sizes(struct coder *coder)
{
	coder->measure_count = 0;
}

bool coder_measure(struct coder *coder, size_t offset, const float *x, size_t count)
{
	struct coder_piece piece;
	bool sized = false;

	for (size_t span = 0; coder_next(coder, offset, count, &span, &piece);) {
		const float *part = x + (piece.offset - offset);
		struct measure measure = { .offset = piece.offset, .count = piece.count };
		float size = 0;

		if (!piece.compressor->spent && piece.vote != VOTE_SIZED)
			continue;
		if (piece.compressor->spent) { /* one message for its privacy, in any number of
						  slices */
			scheme_count_message(coder->scheme_of[span - 1]);
			measure.norm = sqrt(cpu_sum_squares(part, piece.count));
		}
		if (piece.vote == VOTE_SIZED) {
			size = piece.compressor->size(piece.params, part, piece.count);
			sized = true;
		}
		coder->measures = xgrow(coder->measures, coder->measure_count, sizeof(measure));
		coder->sizes = xgrow(coder->sizes, coder->measure_count, sizeof(size));
		coder->measures[coder->measure_count] = measure;
		coder->sizes[coder->measure_count++] = size;
	}
	return sized;
}

float *coder_sizes(struct coder *coder, size_t *count)
{
	*count = coder->measure_count;
	return coder->sizes;
}

static int decode_piece(const struct coder_piece *piece, const struct coded *payload, float scale,
			float *y, struct error *err)
{
	const struct compressor *compressor = piece->compressor;

	if (payload->as_sum)
		return sums_decode_add(compressor, payload->bytes, payload->length, scale, y,
				       piece->count, err);
	return compressor->decode_add(piece->params, payload->bytes, payload->length, scale, y,
				      piece->count, err);
}

int coder_decode(const struct coder *coder, const unsigned char *message, size_t length,
		 float scale, size_t offset, float *y, size_t count, struct error *err)
{
	struct payloads rest = payloads_of(message, length);
	struct coder_piece piece;
	size_t span = 0;
	struct coded payload;

	while (next_coded(coder, offset, count, &span, &piece)) {
		float *part = y + (piece.offset - offset);

		if (payloads_next(&rest, &payload, err) < 0)
			return -1;
		if (decode_piece(&piece, &payload, scale, part, err) < 0)
			return error_prefix(err, "'%s'", piece.span->name);
	}
	return payloads_end(&rest, err);
}

size_t coder_chosen(const struct coder *coder, size_t offset, size_t count)
{
	struct coder_piece piece;
	size_t chosen = 0, span = 0;

	while (next_coded(coder, offset, count, &span, &piece))
		chosen += piece.compressor->sparse
				  ? piece.compressor->sparse->chosen(piece.params, piece.count)
				  : piece.count;
	return chosen;
}

/* For schemes that do not choose coordinates: decodes all of them. */
static int decode_all(const struct coder_piece *piece, const struct coded *payload, size_t first,
		      struct compress_pairs *pairs, struct error *err)
{
	for (size_t i = 0; i < piece->count; i++) {
		pairs->indices[i] = (uint32_t)(first + i);
		pairs->values[i] = 0;
	}
	pairs->count = piece->count;
	return decode_piece(piece, payload, 1, pairs->values, err);
}

int coder_pairs(const struct coder *coder, const unsigned char *message, size_t length,
		size_t offset, size_t count, struct compress_pairs *pairs, struct error *err)
{
	struct payloads rest = payloads_of(message, length);
	struct coder_piece piece;
	size_t span = 0;
	struct coded payload; /* not encoded as a sum */

	pairs->count = 0;
	while (next_coded(coder, offset, count, &span, &piece)) {
		struct compress_pairs some = { .indices = pairs->indices + pairs->count,
					       .values = pairs->values + pairs->count };
		size_t first = piece.offset - offset;
		int status;

		if (payloads_next(&rest, &payload, err) < 0)
			return -1;
		status = piece.compressor->sparse
				 ? piece.compressor->sparse->pairs(piece.params, payload.bytes,
								   payload.length, first,
								   piece.count, &some, err)
				 : decode_all(&piece, &payload, first, &some, err);
		if (status < 0)
			return error_prefix(err, "'%s'", piece.span->name);
		pairs->count += some.count;
	}
	return payloads_end(&rest, err);
}

int coder_cast_votes(const struct coder *coder, size_t offset, float *x, size_t count,
		     unsigned char *scratch, struct error *err)
{
	struct coder_piece piece;
	size_t span = 0;

	while (coder_next(coder, offset, count, &span, &piece)) {
		float *part = x + (piece.offset - offset);
		size_t length;

		if (piece.vote == VOTE_NO && !piece.compressor->spent && !piece.encoded)
			continue;
		length = coder_encode_pieces(coder, piece.offset, part, piece.count, false, scratch,
					     err);
		memset(part, 0, piece.count * sizeof(*part));
		if (length == 0 || coder_decode(coder, scratch, length, 1, piece.offset, part,
						piece.count, err) < 0)
			return -1;
	}
	return 0;
}

void coder_count_votes(const struct coder *coder, size_t offset, float *x, size_t count)
{
	struct coder_piece piece;
	size_t span = 0;

	while (coder_next(coder, offset, count, &span, &piece)) {
		float *part = x + (piece.offset - offset);

		for (size_t i = 0; i < piece.count && piece.vote != VOTE_NO; i++) {
			bool up = coder->env.ties_up || votes_tie(piece.offset + i, coder->step);

			if (part[i] == 0)
				part[i] = up ? 1 : -1;
			part[i] = copysignf(1, part[i]);
		}
	}
}
