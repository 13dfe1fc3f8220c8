/* PowerSGD with scaled matrices and rounded factors. */
#include "runtime/exchange/scaled_factors.h"

#include <math.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/compress/core/codes.h"
#include "runtime/device/cpu.h"
#include "runtime/device/low_rank.h"
#include "runtime/device/thread_pool.h"
#include "runtime/device/vector.h"
#include "runtime/exchange/residual.h"

/* The squares of rows and columns decay in each step, and have a floor relative to their mean. */
static const float DECAY = 0.95f, FLOOR = 0.01f;
/* Their sum grows by this ratio in one step if a gradient has 20 times the usual norm. */
static const float SPIKE = 20;

enum side_id { LEFT, RIGHT, SIDES };

struct side {
	size_t offset, count;	/* of the factor in the inner block */
	size_t length;		/* rows, or columns */
	float *squares, *scale; /* [length] */
};

struct matrix {
	const struct coder_span *span;
	size_t rank; /* 0: the tensor is its own left factor */
	struct side side[SIDES];
	float *x, *due; /* the destination of the sum, and this rank's summand */
};

struct scaled_factors {
	struct matrix *matrices; /* [count] */
	size_t count, lefts, rights;
	struct coder_span *spans; /* [SIDES * count] of the inner block */
	const struct exchange *outer;
	struct thread_pool *pool;
	float *block; /* [lefts + 2 * rights] the inner block, then minus this rank's part of each Q
		       */
	float *starts; /* [rights] the next step's Q */
	float *state;  /* [state_count] the squares and scales, then the starts unless offloaded */
	size_t state_count;
	bool is_checked; /* all ranks have the same state */
	struct offload_device script;

	struct matrix **batch; /* [batch_count] */
	size_t batch_count, step;
};

static float *factor_of(const struct scaled_factors *factors, const struct matrix *matrix,
			enum side_id side)
{
	return factors->block + matrix->side[side].offset;
}

static float *start_of(const struct scaled_factors *factors, const struct matrix *matrix)
{
	return factors->starts + (matrix->side[RIGHT].offset - factors->lefts);
}

static float *error_of(const struct scaled_factors *factors, const struct side *side)
{
	return residual_values(factors->outer->inner->residual) + side->offset;
}

static bool is_rounded(const struct coder_piece *piece)
{
	return piece->compressor->width && piece->compressor->width(piece->params);
}

/* Uncompressed tensors join the first sum, which saves a round trip. */
bool scaled_factors_has(const struct scaled_factors *factors, const struct coder_piece *piece)
{
	return factors && piece->count == piece->span->count &&
	       (is_rounded(piece) || piece->compressor->payload == PAYLOAD_SUMS);
}

/* Turns Q into the next start. A zero column is drawn again, as it would stay zero. */
static void renew_start(const struct scaled_factors *factors, const struct matrix *matrix)
{
	const struct side *right = &matrix->side[RIGHT];
	struct rng rng = rng_make(factors->outer->env.coder.seed, RNG_FACTORS, matrix->span->offset,
				  factors->step);
	float *start = start_of(factors, matrix);

	for (size_t at = 0; at < right->count; at += right->length)
		if (codes_largest(start + at, right->length) == 0)
			for (size_t i = at; i < at + right->length; i++)
				start[i] = (float)rng_uniform(&rng, i) - 0.5f;
	low_rank_orthonormalise(start, matrix->rank, right->length);
	low_rank_scale(start, right->scale, -1, matrix->rank, right->length);
}

static void renew_scale(const struct side *side)
{
	float mean = kernels()->sum_magnitudes(side->squares, side->length) / (float)side->length;

	for (size_t i = 0; i < side->length; i++) {
		side->scale[i] = isnormal(mean) ? sqrtf(side->squares[i] / mean + FLOOR) : 1;
		side->squares[i] = isnormal(side->squares[i]) ? DECAY * side->squares[i] : 0;
	}
}

static void reset_state(struct scaled_factors *factors)
{
	float *next = memset(factors->state, 0, factors->state_count * sizeof(float));

	for (struct matrix *m = factors->matrices; m < factors->matrices + factors->count; m++) {
		for (struct side *side = m->side; side < m->side + SIDES; side++) {
			side->squares = next;
			side->scale = next + side->length;
			next += 2 * side->length;
			renew_scale(side);
		}
		renew_start(factors, m);
	}
}

static void add_matrix(struct scaled_factors *factors, const struct coder_piece *piece)
{
	size_t rank = exchange_factors_rank(piece);
	size_t rows = rank ? piece->span->rows : 0, columns = rank ? piece->count / rows : 0;
	struct side left = { factors->lefts, rank ? rank * rows : piece->count, rows };
	struct side right = { factors->rights, rank * columns, columns };

	ARRAY_APPEND(factors->matrices, factors->count,
		     (struct matrix){ piece->span, rank, { left, right } });
	factors->lefts += left.count;
	factors->rights += right.count;
	factors->state_count += 2 * (rows + columns) + right.count;
}

/* The factors keep the names of their tensors, which rules and errors use. */
static struct exchange_env inner_env(struct scaled_factors *factors, struct exchange_env env)
{
	env.coder.span_count = SIDES * factors->count;
	env.coder.spans = factors->spans = xcalloc(env.coder.span_count, sizeof(*factors->spans));
	for (size_t i = 0; i < factors->count; i++) {
		struct matrix *m = &factors->matrices[i];

		m->side[RIGHT].offset += factors->lefts;
		for (size_t s = 0; s < SIDES; s++)
			factors->spans[s * factors->count + i] =
				(struct coder_span){ m->span->name, m->side[s].offset,
						     m->side[s].count, .exact = m->span->exact };
	}
	env.count = factors->lefts + factors->rights;
	env.params.feedback = 1 + FEEDBACK_CLASSIC;
	env.coder.of_factors = true;
	return env;
}

struct scaled_factors *scaled_factors_new(const struct exchange *exchange,
					  struct exchange_env *inner)
{
	struct scaled_factors *factors = xcalloc(1, sizeof(*factors));
	struct coder_piece piece;
	bool some = false;

	for (size_t span = 0; coder_next(exchange->coder, 0, exchange->env.count, &span, &piece);) {
		some |= is_rounded(&piece);
		if (scaled_factors_has(factors, &piece))
			add_matrix(factors, &piece);
	}
	if (!some || exchange->env.differences) {
		scaled_factors_free(factors);
		return NULL;
	}
	*inner = inner_env(factors, exchange->env);
	factors->outer = exchange;
	factors->pool = thread_pool_new(exchange->env.threads ? exchange->env.threads : 1);
	factors->batch = xcalloc(factors->count, sizeof(struct matrix *));
	factors->block = xcalloc(factors->lefts + 2 * factors->rights, sizeof(float));
	factors->state = xcalloc(factors->state_count, sizeof(float));
	factors->starts = factors->state + factors->state_count - factors->rights;
	reset_state(factors);
	return factors;
}

void scaled_factors_free(struct scaled_factors *factors)
{
	if (!factors)
		return;
	if (!factors->script.memory)
		free(factors->block);
	thread_pool_free(factors->pool);
	free(factors->state);
	free(factors->batch);
	free(factors->spans);
	free(factors->matrices);
	free(factors);
}

size_t scaled_factors_bytes(const struct scaled_factors *factors)
{
	return factors ? factors->lefts * 3 / 8 : 0;
}

size_t scaled_factors_state(struct scaled_factors *factors, struct state_array *arrays)
{
	if (!factors || !factors->state_count)
		return 0;
	arrays[0] = (struct state_array){ "scaled_factors", factors->state, factors->state_count };
	return 1;
}

size_t scaled_factors_offload(struct scaled_factors *factors, const struct offload_device *device)
{
	size_t bytes = (factors->lefts + 3 * factors->rights) * sizeof(float), rank = 0;

	for (size_t i = 0; i < factors->count && !rank; i++)
		rank = factors->matrices[i].rank;
	if (rank == 0 || bytes > device->factor_bytes)
		return 0;
	free(factors->block);
	free(factors->state);
	factors->script = *device;
	factors->block = memset(device->memory, 0, bytes);
	factors->starts = factors->block + factors->lefts + 2 * factors->rights;
	factors->state_count -= factors->rights;
	factors->state = xcalloc(factors->state_count, sizeof(float));
	reset_state(factors);
	return rank;
}

static bool lies_in(const struct matrix *matrix, size_t start, size_t end)
{
	return matrix->span->offset >= start && matrix->span->offset + matrix->span->count <= end;
}

bool scaled_factors_drop_overflow(struct scaled_factors *factors, size_t start, size_t end)
{
	bool found = false;

	for (struct matrix *m = factors->matrices; m < factors->matrices + factors->count; m++) {
		float *left = factor_of(factors, m, LEFT);

		if (lies_in(m, start, end) && !codes_finite(left, m->side[LEFT].count)) {
			memset(left, 0, m->side[LEFT].count * sizeof(*left));
			found = true;
		}
	}
	return found;
}

/* The work on factors, which the host always does. */

/* Leaves the rounding error of P out of later sums: Q is computed for the rounded P. */
static void finish_left(void *arg, size_t index, size_t member)
{
	const struct scaled_factors *factors = arg;
	const struct matrix *m = factors->batch[index];
	const struct side *left = &m->side[LEFT];
	float *p = factor_of(factors, m, LEFT);

	(void)member;
	memset(error_of(factors, left), 0, m->rank * left->length * sizeof(float));
	low_rank_orthonormalise(p, m->rank, left->length);
	low_rank_scale(p, left->scale, -1, m->rank, left->length);
}

/* Clipping would shrink a spike once, but its residual would swamp many steps. A NaN in `own` marks
 * the residual to be discarded. */
static void limit_spike(const struct matrix *m, float before, float *own)
{
	float now = kernels()->sum_magnitudes(m->side[RIGHT].squares, m->side[RIGHT].length);

	if (before == 0 || now <= SPIKE * before)
		return;
	own[0] = NAN;
	for (const struct side *side = m->side; side < m->side + SIDES; side++)
		cpu_scale(side->squares, SPIKE * before / now, side->length);
}

/* Returns both factors to the units of the matrix, and prepares the next step. */
static void finish_right(void *arg, size_t index, size_t member)
{
	const struct scaled_factors *factors = arg;
	const struct matrix *m = factors->batch[index];
	const struct side *left = &m->side[LEFT], *right = &m->side[RIGHT];
	float *p = factor_of(factors, m, LEFT), *q = factor_of(factors, m, RIGHT);
	float *own = q + factors->rights, *error = error_of(factors, right);
	float before = kernels()->sum_magnitudes(right->squares, right->length);

	(void)member;
	cpu_scale(own, -1, right->count);
	cpu_add(own, error, right->count);
	memset(error, 0, right->count * sizeof(*error));
	memcpy(start_of(factors, m), q, right->count * sizeof(*q));
	low_rank_scale(p, left->scale, 2, m->rank, left->length);
	for (size_t k = 0; k < m->rank; k++)
		low_rank_add_squares(left->squares, p + k * left->length,
				     (float)cpu_sum_squares(q + k * right->length, right->length),
				     1, left->length);
	low_rank_scale(q, right->scale, 1, m->rank, right->length);
	low_rank_scale(own, right->scale, 1, m->rank, right->length);
	low_rank_add_squares(right->squares, q, 1, m->rank, right->length);
	limit_spike(m, before, own);
	low_rank_shorten(p, m->rank, left->length);
	low_rank_shorten(q, m->rank, right->length);
	renew_scale(left);
	renew_scale(right);
	renew_start(factors, m);
}

/* The products with whole matrices, unless a script computes them. */

static void project(struct exchange *exchange, struct matrix *m, enum side_id side)
{
	const struct scaled_factors *factors = exchange->scaled;
	float *p = factor_of(factors, m, LEFT);

	if (side == LEFT)
		m->due = residual_due(exchange->residual, m->span->offset, m->x, m->span->count);
	if (m->rank)
		low_rank_project(factors->pool, side == LEFT ? LOW_RANK_LEFT : LOW_RANK_RIGHT,
				 factor_of(factors, m, side),
				 side == LEFT ? start_of(factors, m) : p, m->due, m->rank,
				 m->side[LEFT].length, m->side[RIGHT].length);
	else if (side == LEFT)
		vector_copy(factors->pool, p, m->due, m->span->count);
}

/* Moves all errors to the outer residual, which checkpoints keep. */
static void expand(struct exchange *exchange, const struct matrix *m)
{
	const struct scaled_factors *factors = exchange->scaled;
	float *p = factor_of(factors, m, LEFT), *q = factor_of(factors, m, RIGHT);
	float *error = error_of(factors, &m->side[LEFT]);

	if (m->rank) {
		struct cpu_gemm product = { .ta = true,
					    .m = m->side[LEFT].length,
					    .n = m->side[RIGHT].length,
					    .k = m->rank,
					    .a = p,
					    .b = q + factors->rights,
					    .beta = 1,
					    .c = m->due,
					    .pool = factors->pool,
					    .alike = true };

		cpu_gemm(&product);
		if (isnan(product.b[0]))
			memset(m->due, 0, m->span->count * sizeof(*m->due));
		product.b = q;
		product.beta = 0;
		product.c = m->x;
		cpu_gemm(&product);
		return;
	}
	vector_copy(factors->pool, m->due, error, m->span->count);
	vector_copy(factors->pool, m->x, p, m->span->count);
	memset(error, 0, m->span->count * sizeof(*error));
}

/* Adds the vector's matrices to the batch. Returns the inner vector with one side's summands. */
static struct vector begin_side(struct exchange *exchange, const struct vector *vector,
				enum side_id id)
{
	struct scaled_factors *factors = exchange->scaled;
	struct vector inner = { vector->group, vector->step };

	for (struct matrix *m = factors->matrices; m < factors->matrices + factors->count; m++) {
		const struct side *side = &m->side[id];
		float *factor = factor_of(factors, m, id);

		if (!lies_in(m, vector->offset, vector->offset + vector->count))
			continue;
		factors->batch[factors->batch_count++] = m;
		m->x = vector->x + (m->span->offset - vector->offset);
		if (!factors->script.memory)
			project(exchange, m, id);
		low_rank_scale(factor, side->scale, -1, m->rank, side->length);
		if (id == RIGHT)
			memcpy(factor + factors->rights, factor, side->count * sizeof(*factor));
		inner.offset = side->offset - inner.count;
		inner.count += side->count;
	}
	inner.x = factors->block + inner.offset;
	return inner;
}

/* Reports the bytes of one message, although owners count theirs in both directions. */
static int sum_side(struct exchange *exchange, const struct vector *vectors, size_t count,
		    enum side_id side, struct error *err)
{
	struct scaled_factors *factors = exchange->scaled;
	SCOPED_FREE struct vector *inner = xcalloc(count, sizeof(*inner));
	struct exchange_batch batch = { .lossy = inner };
	struct coder_report before = coder_report(exchange->inner->coder), after;
	size_t values = 0;

	factors->batch_count = 0;
	for (size_t i = 0; i < count; i++) {
		struct vector vector = begin_side(exchange, &vectors[i], side);

		if (vector.count)
			inner[batch.lossy_count++] = vector;
		values += vector.count;
	}
	if (values && exchange_batch(exchange->inner, &batch, err) < 0)
		return -1;
	after = coder_report(exchange->inner->coder);
	if (after.coordinates > before.coordinates)
		coder_count(exchange->coder,
			    values * (after.bytes - before.bytes) /
				    (after.coordinates - before.coordinates),
			    0);
	thread_pool_run(factors->pool, factors->batch_count,
			side == LEFT ? finish_left : finish_right, factors);
	return 0;
}

/* Different scales would give different sums, and a resume may restore only some ranks' state. */
static int check_state(struct scaled_factors *factors, const struct group *group, struct error *err)
{
	bool equal = true;

	if (!factors->is_checked && !factors->script.memory &&
	    coll_equal(factors->outer->env.net, group, factors->state,
		       factors->state_count * sizeof(float), &equal, err) < 0)
		return -1;
	factors->is_checked = true;
	if (!equal)
		reset_state(factors);
	return 0;
}

int scaled_factors_sum(struct exchange *exchange, const struct vector *vectors, size_t count,
		       struct error *err)
{
	struct scaled_factors *factors = exchange->scaled;
	const struct offload_device *script = &factors->script;
	struct offload_request request = { .action = OFFLOAD_FETCH };
	struct vector all = vectors[count - 1];

	factors->step = vectors->step;
	coder_begin(exchange->inner->coder, vectors->step, 1, 0, NULL, 0);
	if (check_state(factors, vectors->group, err) < 0 ||
	    sum_side(exchange, vectors, count, LEFT, err) < 0)
		return -1;
	for (size_t i = 0; i < factors->batch_count; i++)
		coder_count(exchange->coder, 0, factors->batch[i]->span->count);
	if (script->memory) {
		if (coder_is_lossy(exchange->coder, 0, all.offset)) /* more batches follow */
			return 0;
		all.count = exchange->env.count - all.offset;
		if (script->request(script->arg, &request, err) < 0)
			return -1;
		return sum_side(exchange, &all, 1, RIGHT, err);
	}
	if (sum_side(exchange, vectors, count, RIGHT, err) < 0)
		return -1;
	for (size_t i = 0; i < factors->batch_count; i++)
		expand(exchange, factors->batch[i]);
	return 0;
}
