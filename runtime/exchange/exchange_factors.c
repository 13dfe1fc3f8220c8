/*
 * Sums of matrices as low-rank products P Q^T: PowerSGD (Vogels, Karimireddy and Jaggi, NeurIPS
 * 2019, algorithms 1 and 2). P = sum_i M_i Q with the previous step's Q, then orthonormalised; Q =
 * sum_i M_i^T P; the sum is P Q^T, of which rank i has contributed P (M_i^T P)^T. A batch of
 * vectors takes two allreduces, of all its P and of all its Q. Uncompressed tensors, vectors and
 * small matrices are part of the first one.
 *
 * All decisions follow from sums alone, by arithmetic that is the same on all CPUs, so that
 * all ranks have the same bits.
 */
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/device/low_rank.h"
#include "runtime/exchange/exchange_internal.h"
#include "runtime/exchange/residual.h"
#include "runtime/exchange/scaled_factors.h"

/* One piece of a vector being summed. */
struct term {
	struct coder_piece piece;
	size_t vector;		    /* index in the batch */
	size_t rows, columns, rank; /* rank 0: summed without factors */
	float *x;		    /* destination of the sum */
	float *due;		    /* this rank's summand */
	float *start;		    /* [rank][columns] Q from which P is computed */
	float *left;		    /* [rank][rows] P; the sum, if there are no factors */
	float *right, *own;	    /* [rank][columns] Q, and this rank's summand of it */
};

struct factors {
	uint64_t seed;
	float *start;	  /* [start_count] initial Q of all matrices: warm starts */
	size_t *start_of; /* [span_count] offset of each matrix in `start` */
	size_t start_count;

	struct term *terms; /* [count] pieces of the vectors */
	size_t count;
	float *sums; /* [room] memory of the terms: all left, all right, all own */
	size_t capacity, lefts, rights;
};

static bool is_opaque(const struct coder_piece *piece)
{
	return piece->compressor->payload == PAYLOAD_OPAQUE;
}

/* Only whole matrices have factors: pieces of one are summed without. */
size_t exchange_factors_rank(const struct coder_piece *piece)
{
	const struct coder_span *span = piece->span;

	if (piece->compressor->payload != PAYLOAD_FACTORS || span->rows == 0 ||
	    piece->count != span->count)
		return 0;
	return piece->compressor->rank(piece->params, span->rows, span->count / span->rows);
}

/* Random numbers that are the same on all ranks. */
static void exchange_factors_draw(const struct factors *factors, size_t offset, uint64_t step,
				  uint64_t first, float *x, size_t count)
{
	struct rng rng = rng_make(factors->seed, RNG_FACTORS, offset, step);

	for (size_t i = 0; i < count; i++)
		x[i] = (float)rng_normal(&rng, first + i);
}

/* Normalises the columns of a term's start. A zero column is drawn, as it would stay zero. */
static void renew_start(const struct factors *factors, const struct term *term, size_t step)
{
	for (size_t at = 0; at < term->rank * term->columns; at += term->columns) {
		if (low_rank_normalise(term->start + at, term->columns))
			continue;
		exchange_factors_draw(factors, term->piece.offset, step, at, term->start + at,
				      term->columns);
		low_rank_normalise(term->start + at, term->columns);
	}
}

/* Returns the shape and the start of a piece, which belongs to the span with that index. */
static struct term term_of(const struct factors *factors, const struct exchange *exchange,
			   const struct coder_piece *piece, size_t span)
{
	struct term term = { .piece = *piece };

	if (!scaled_factors_has(exchange->scaled, piece))
		term.rank = exchange_factors_rank(piece);
	if (term.rank) {
		term.rows = piece->span->rows;
		term.columns = piece->count / term.rows;
	}
	if (factors->start)
		term.start = factors->start + factors->start_of[span];
	return term;
}

struct factors *exchange_factors_new(const struct exchange *exchange)
{
	size_t count = exchange->env.coder.spans ? exchange->env.coder.span_count : 1, span = 0;
	struct factors *factors = xcalloc(1, sizeof(*factors));
	struct coder_piece piece;
	bool some = false;

	factors->seed = exchange->env.coder.seed;
	factors->start_of = xcalloc(count, sizeof(*factors->start_of));
	while (coder_next(exchange->coder, 0, exchange->env.count, &span, &piece)) {
		struct term term = term_of(factors, exchange, &piece, span - 1);

		some = some || piece.compressor->payload == PAYLOAD_FACTORS;
		factors->start_of[span - 1] = factors->start_count;
		factors->start_count += term.rank * term.columns;
	}
	if (!some) {
		exchange_factors_free(factors);
		return NULL;
	}
	if (exchange->env.differences)
		return factors;
	factors->start = xaligned(factors->start_count * sizeof(*factors->start));
	for (span = 0; coder_next(exchange->coder, 0, exchange->env.count, &span, &piece);) {
		struct term term = term_of(factors, exchange, &piece, span - 1);

		renew_start(factors, &term, 0);
	}
	return factors;
}

void exchange_factors_free(struct factors *factors)
{
	if (!factors)
		return;
	free(factors->start);
	free(factors->start_of);
	free(factors->terms);
	free(factors->sums);
	free(factors);
}

size_t exchange_factors_state(struct factors *factors, struct state_array *arrays)
{
	if (!factors || !factors->start || !factors->start_count)
		return 0;
	arrays[0] = (struct state_array){ "factors", factors->start, factors->start_count };
	return 1;
}

bool exchange_next_opaque(const struct exchange *exchange, const struct vector *vector,
			  size_t *span, struct vector *run)
{
	struct coder_piece piece;

	*run = *vector;
	run->count = 0;
	if (!exchange->factors) {
		run->count = *span ? 0 : vector->count;
		*span = 1;
		return run->count > 0;
	}
	while (coder_next(exchange->coder, vector->offset, vector->count, span, &piece)) {
		if (is_opaque(&piece)) {
			run->offset = run->count ? run->offset : piece.offset;
			run->count += piece.count;
		} else if (run->count) {
			break;
		}
	}
	run->x = vector->x + (run->offset - vector->offset);
	return run->count > 0;
}

static size_t left_count(const struct term *term)
{
	return term->rank ? term->rank * term->rows : term->piece.count;
}

static void exchange_factors_lay_out(struct factors *factors)
{
	size_t wanted = factors->lefts + 2 * factors->rights;
	float *left, *right;

	if (wanted > factors->capacity) {
		free(factors->sums);
		factors->sums = xaligned(wanted * sizeof(*factors->sums));
		factors->capacity = wanted;
	}
	left = factors->sums;
	right = left + factors->lefts;
	for (size_t i = 0; i < factors->count; i++) {
		struct term *term = &factors->terms[i];

		term->left = left;
		term->right = right;
		term->own = right + factors->rights;
		left += left_count(term);
		right += term->rank * term->columns;
	}
}

/* Collects the pieces of the vector that are not in messages. */
static void collect(struct factors *factors, const struct exchange *exchange,
		    const struct vector *vector, size_t index)
{
	struct coder_piece piece;
	size_t span = 0;

	while (coder_next(exchange->coder, vector->offset, vector->count, &span, &piece)) {
		struct term term = term_of(factors, exchange, &piece, span - 1);

		if (is_opaque(&piece) || scaled_factors_has(exchange->scaled, &piece))
			continue;
		term.vector = index;
		term.x = vector->x + (piece.offset - vector->offset);
		factors->lefts += left_count(&term);
		factors->rights += term.rank * term.columns;
		ARRAY_APPEND(factors->terms, factors->count, term);
	}
}

/* Differences to a reference may cancel in the sum although none of them is zero: P = M M^T G, with
 * random G, spans the largest directions of any of them. */
static void start_cold(const struct factors *factors, const struct term *term, size_t step)
{
	exchange_factors_draw(factors, term->piece.offset, step, 0, term->left,
			      term->rank * term->rows);
	low_rank_project(NULL, LOW_RANK_RIGHT, term->own, term->left, term->due, term->rank,
			 term->rows, term->columns);
	for (size_t k = 0; k < term->rank; k++)
		low_rank_normalise(term->own + k * term->columns, term->columns);
	low_rank_project(NULL, LOW_RANK_LEFT, term->left, term->own, term->due, term->rank,
			 term->rows, term->columns);
}

static int exchange_factors_begin(struct exchange *exchange, size_t step, bool cold,
				  struct error *err)
{
	struct factors *factors = exchange->factors;

	for (size_t i = 0; i < factors->count; i++) {
		struct term *term = &factors->terms[i];
		const struct coder_piece *piece = &term->piece;

		term->due = cold ? term->x
				 : residual_due(exchange->residual, piece->offset, term->x,
						piece->count);
		if (coder_check(exchange->coder, piece, term->due, err) < 0)
			return -1;
		if (!term->rank)
			memcpy(term->left, term->due, piece->count * sizeof(*term->left));
		else if (cold)
			start_cold(factors, term, step);
		else /* P = M Q, with the previous step's Q */
			low_rank_project(NULL, LOW_RANK_LEFT, term->left, term->start, term->due,
					 term->rank, term->rows, term->columns);
	}
	return 0;
}

/* Sums all P, or all Q. The order of additions depends on the position in a span, so each vector
 * has its own span, whatever the batch. */
static int sum_factors(struct exchange *exchange, const struct group *group, bool right,
		       struct error *err)
{
	const struct factors *factors = exchange->factors;
	SCOPED_FREE struct coll_span *spans = xcalloc(factors->count, sizeof(*spans));
	size_t count = 0;

	for (size_t i = 0; i < factors->count; i++) {
		const struct term *term = &factors->terms[i];

		if (i == 0 || term->vector != term[-1].vector)
			spans[count++].x = right ? term->right : term->left;
		spans[count - 1].count += right ? term->rank * term->columns : left_count(term);
	}
	return coll_allreduce_many(exchange->env.net, group, exchange->env.algorithm, spans, count,
				   err);
}

static int exchange_factors_add_up(struct exchange *exchange, const struct group *group,
				   struct error *err)
{
	struct factors *factors = exchange->factors;
	float *right = factors->sums + factors->lefts, *own = right + factors->rights;
	size_t count = 0;

	for (size_t i = 0; i < factors->count; i++)
		count += factors->terms[i].piece.count;
	coder_count(exchange->coder, (factors->lefts + factors->rights) * sizeof(float), count);
	if (sum_factors(exchange, group, false, err) < 0)
		return -1;
	for (size_t i = 0; i < factors->count; i++) {
		const struct term *term = &factors->terms[i];

		low_rank_orthonormalise(term->left, term->rank, term->rows);
		if (term->rank)
			low_rank_project(NULL, LOW_RANK_RIGHT, term->own, term->left, term->due,
					 term->rank, term->rows, term->columns);
	}
	memcpy(right, own, factors->rights * sizeof(*right));
	return sum_factors(exchange, group, true, err);
}

/* Subtracts this rank's contribution from `from`, which may be NULL, and stores the sum. */
static void exchange_factors_finish(const struct term *term, float *from)
{
	size_t count = term->piece.count;

	if (term->rank) {
		if (from)
			low_rank_subtract(from, term->left, term->own, term->rank, term->rows,
					  term->columns);
		low_rank_expand(term->x, term->left, term->right, term->rank, term->rows,
				term->columns);
		return;
	}
	for (size_t i = 0; from && i < count; i++)
		from[i] -= term->due[i];
	memcpy(term->x, term->left, count * sizeof(*term->x));
}

int exchange_factors(struct exchange *exchange, const struct vector *vectors, size_t count,
		     float *weights, struct error *err)
{
	struct factors *factors = exchange->factors;
	float *from = weights ? weights : residual_values(exchange->residual);

	if (!factors)
		return 0;
	factors->count = factors->lefts = factors->rights = 0;
	for (size_t i = 0; i < count; i++)
		collect(factors, exchange, &vectors[i], i);
	if (factors->count == 0)
		return 0;
	exchange_factors_lay_out(factors);
	if (exchange_factors_begin(exchange, vectors->step, weights, err) < 0 ||
	    exchange_factors_add_up(exchange, vectors->group, err) < 0)
		return -1;
	for (size_t i = 0; i < factors->count; i++) {
		const struct term *term = &factors->terms[i];

		exchange_factors_finish(term, from ? from + term->piece.offset : NULL);
		if (weights)
			continue;
		residual_settled(exchange->residual, term->piece.offset, term->piece.count);
		if (term->rank) /* this Q starts the next step */
			memcpy(term->start, term->right,
			       term->rank * term->columns * sizeof(float));
		renew_start(factors, term, vectors->step + 1);
	}
	return 0;
}
