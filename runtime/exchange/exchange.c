/* Compressed collectives: error feedback, encoding, communication, decoding. */
#include "runtime/exchange/exchange.h"

#include <assert.h>
#include <math.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/coll/coll_sparse.h"
#include "runtime/device/cpu.h"
#include "runtime/exchange/exchange_internal.h"
#include "runtime/exchange/overflow.h"
#include "runtime/exchange/residual.h"
#include "runtime/exchange/scaled_factors.h"
#include "runtime/transport/transport.h"

bool exchange_is_lossy(const struct exchange *exchange)
{
	return coder_is_lossy(exchange->coder, 0, exchange->env.count);
}

bool exchange_is_plain(const struct exchange *exchange)
{
	return !exchange->has_momentum && !exchange_is_lossy(exchange);
}

static bool has_votes(const struct exchange *exchange)
{
	struct coder_piece piece;
	size_t span = 0;

	while (coder_next(exchange->coder, 0, exchange->env.count, &span, &piece))
		if (piece.vote != VOTE_NO)
			return true;
	return false;
}

struct exchange *exchange_new(const struct exchange_env *env)
{
	struct exchange *exchange = xcalloc(1, sizeof(*exchange));
	struct coder_env coder = env->coder;
	struct exchange_env inner;
	enum feedback feedback = env->differences
					 ? FEEDBACK_NONE
					 : exchange_feedback(&env->params, env->coder.compressor);
	struct optim_momentum momentum = { .keep = env->params.momentum,
					   .dampening = env->params.dampening,
					   .nesterov = env->params.nesterov };

	coder.rank = net_rank(env->net);
	coder.count = env->count;
	exchange->env = *env;
	exchange->coder = coder_new(&coder);
	exchange->residual = residual_new(feedback, &momentum, env->count);
	exchange->has_momentum =
		feedback == FEEDBACK_MOMENTUM || feedback == FEEDBACK_MOMENTUM_CORRECTED;
	exchange->acts_alone = exchange->has_momentum || has_votes(exchange);
	exchange->scaled = scaled_factors_new(exchange, &inner);
	exchange->inner = exchange->scaled ? exchange_new(&inner) : NULL;
	exchange->factors = exchange_factors_new(exchange);
	exchange->numbers = xcalloc(4 * (size_t)net_world(env->net), sizeof(size_t));
	exchange->pipeline = pipeline_new(exchange, net_world(env->net));
	exchange->agreement = coll_round_new(net_world(env->net));
	return exchange;
}

void exchange_free(struct exchange *exchange)
{
	if (!exchange)
		return;
	overflow_free(exchange->overflow);
	pipeline_free(exchange->pipeline);
	coll_round_free(exchange->agreement);
	exchange_factors_free(exchange->factors);
	exchange_free(exchange->inner);
	scaled_factors_free(exchange->scaled);
	residual_free(exchange->residual);
	coder_free(exchange->coder);
	free(exchange->difference);
	free(exchange->sent);
	free(exchange->message);
	free(exchange->numbers);
	coll_sparse_free(exchange->sparse);
	sparse_vector_release(&exchange->pairs);
	free(exchange);
}

void exchange_continue(struct exchange *exchange, const struct exchange *before)
{
	struct coder_report totals = exchange_report(before);

	coder_count(exchange->coder, totals.bytes, totals.coordinates);
	exchange->saved += before->saved;
}

float *exchange_residual(struct exchange *exchange)
{
	return residual_values(exchange->residual);
}

/*
 * Clips this rank's gradient before it is accumulated: Lin et al., "Deep gradient compression",
 * section 3.2, where the threshold of one of n ranks is smaller by sqrt(n). Skips running
 * statistics. `own` as below.
 */
static void clip(const struct exchange *exchange, const struct vector *vector, double own)
{
	double most = exchange->env.params.clip * sqrt(vector->group->count) / own, squares = 0;
	struct coder_piece piece;
	size_t span = 0;

	while (coder_next(exchange->coder, vector->offset, vector->count, &span, &piece))
		if (!piece.span->exact)
			squares += cpu_sum_squares(vector->x + (piece.offset - vector->offset),
						   piece.count);
	if (squares <= most * most)
		return;
	for (span = 0; coder_next(exchange->coder, vector->offset, vector->count, &span, &piece);)
		if (!piece.span->exact)
			cpu_scale(vector->x + (piece.offset - vector->offset),
				  (float)(most / sqrt(squares)), piece.count);
}

/* `own` times a vector is this rank's own mean gradient, if the vector is its part of the sum. */
static int sum_lossy(struct exchange *exchange, const struct exchange_batch *batch, double own,
		     struct error *err)
{
	const struct vector *lossy = batch->lossy, *end = lossy + batch->lossy_count;
	int ranks = lossy->group->count;
	size_t floats = 0;

	for (const struct vector *v = lossy; v < end; v++) {
		assert(v->offset <= exchange->env.count &&
		       v->count <= exchange->env.count - v->offset);
		if (exchange->env.params.clip > 0)
			clip(exchange, v, own);
		coder_begin(exchange->coder, v->step, own, v->offset, v->x, v->count);
		floats += v->count;
	}
	for (size_t i = 0; i < batch->exact_count; i++)
		floats += batch->exact[i].count;
	exchange_count_dense(exchange, lossy->group, floats);
	if (exchange_batch(exchange, batch, err) < 0)
		return -1;
	exchange_count_sent(exchange);
	for (const struct vector *v = lossy; v < end; v++)
		coder_end(exchange->coder, ranks, own / ranks, v->offset, v->x, v->count);
	return 0;
}

/* Splits `all` at bounds[0 .. count], which descend, and sums each part. */
static int sum(struct exchange *exchange, const struct vector *all, const size_t *bounds,
	       size_t count, double own, struct error *err)
{
	const struct exchange_env *env = &exchange->env;
	struct exchange_batch batch = { 0 };
	int status;

	if (all->count == 0 || (all->group->count == 1 && !exchange->acts_alone))
		return 0;
	batch.lossy = xcalloc(count, sizeof(*batch.lossy));
	batch.exact = xcalloc(count, sizeof(*batch.exact));
	for (size_t i = 0; i < count; i++) {
		struct vector part =
			exchange_part(all, bounds[i + 1] - all->offset, bounds[i] - bounds[i + 1]);

		if (exchange->has_momentum ||
		    coder_is_lossy(exchange->coder, part.offset, part.count))
			batch.lossy[batch.lossy_count++] = part;
		else
			batch.exact[batch.exact_count++] = (struct coll_span){ part.x, part.count };
	}
	status = batch.lossy_count ? sum_lossy(exchange, &batch, own, err)
				   : coll_allreduce_many(env->net, all->group, env->algorithm,
							 batch.exact, batch.exact_count, err);
	free(batch.lossy);
	free(batch.exact);
	return status;
}

static int mean(struct exchange *exchange, const struct vector *all, const size_t *bounds,
		size_t count, struct error *err)
{
	if (sum(exchange, all, bounds, count, 1, err) < 0)
		return -1;
	cpu_scale(all->x, 1 / (float)all->group->count, all->count);
	if (coder_is_lossy(exchange->coder, all->offset, all->count))
		coder_count_votes(exchange->coder, all->offset, all->x, all->count);
	return 0;
}

static struct vector vector_of(const struct group *group, size_t step,
			       const struct buckets *buckets)
{
	size_t start = buckets_start(buckets);

	return (struct vector){ group, step, start, buckets->block + start,
				buckets_end(buckets) - start };
}

int exchange_mean(struct exchange *exchange, const struct group *group, size_t step, size_t offset,
		  float *x, size_t count, struct error *err)
{
	struct vector vector = { group, step, offset, x, count };

	return mean(exchange, &vector, (size_t[]){ offset + count, offset }, 1, err);
}

int exchange_sum_buckets(struct exchange *exchange, const struct group *group, size_t step,
			 const struct buckets *buckets, struct error *err)
{
	struct vector all = vector_of(group, step, buckets);

	overflow_share(exchange, group, buckets);
	return sum(exchange, &all, buckets->bounds, buckets->count, group->count, err);
}

int exchange_mean_buckets(struct exchange *exchange, const struct group *group, size_t step,
			  const struct buckets *buckets, struct error *err)
{
	struct vector all = vector_of(group, step, buckets);

	overflow_share(exchange, group, buckets);
	return mean(exchange, &all, buckets->bounds, buckets->count, err);
}

int exchange_sum_exactly(struct exchange *exchange, const struct group *group,
			 const struct buckets *buckets, struct error *err)
{
	SCOPED_FREE struct coll_span *spans = xcalloc(buckets->count, sizeof(*spans));
	const size_t *bounds = buckets->bounds;

	overflow_announce(exchange, group, buckets);
	for (size_t i = 0; i < buckets->count; i++)
		spans[i] = (struct coll_span){ buckets->block + bounds[i + 1],
					       bounds[i] - bounds[i + 1] };
	return coll_allreduce_many(exchange->env.net, group, COLL_AUTO, spans, buckets->count, err);
}

double exchange_float_s(const struct exchange *exchange, const struct coll_cost *cost)
{
	size_t count = exchange->env.count, bytes = coder_bound(exchange->coder, 0, count) +
						    scaled_factors_bytes(exchange->scaled);

	if (!exchange_is_lossy(exchange))
		return sizeof(float) * cost->beta_s;
	return COST_CODING_S + (double)bytes / (double)count * cost->beta_s;
}
