/*
 * Chooses the collective for a compressed vector by its predicted time on a reference network. The
 * collectives round and add differently, so the choice must not depend on the measured network: a
 * run would otherwise change its results when it is repeated or resumed.
 */
#include <math.h>

#include "lib/plan/cost_work.h"
#include "runtime/coll/coll_cost.h"
#include "runtime/coll/coll_sparse.h"
#include "runtime/exchange/exchange_internal.h"
#include "runtime/exchange/residual.h"

/* Changing these figures changes the results of stored runs. */
static const struct coll_cost REFERENCE = { .alpha_s = COST_REFERENCE_ALPHA_S,
					    .beta_s = COST_REFERENCE_BETA_S,
					    .message_s = COST_MESSAGE_S };

/* Latency of n - 1 simultaneous messages. */
static double latency_s(const struct coll_cost *cost, double n)
{
	return cost->alpha_s + (n - 2) * cost->message_s;
}

/* Allgather of whole messages. */
static double gather_s(const struct coll_cost *cost, double n, double bytes, double chosen)
{
	return latency_s(cost, n) + (n - 1) * bytes * cost->beta_s + n * chosen * COST_DECODE_S;
}

/* Reduce-scatter of slices and allgather of sums, `bytes` of both. */
static double owners_s(const struct coll_cost *cost, double n, double bytes, double chosen)
{
	return 2 * latency_s(cost, n) + (n - 1) * bytes / n * cost->beta_s +
	       2 * chosen * COST_DECODE_S;
}

/* Without error feedback, an owner would drop most of a sparse sum once more, and unbiased values
 * would have a much higher variance. */
static bool loses_sums(const struct exchange *exchange, const struct vector *vector)
{
	struct coder_piece piece;
	size_t span = 0;

	while (coder_next(exchange->coder, vector->offset, vector->count, &span, &piece))
		if (piece.compressor->sparse && !residual_values(exchange->residual))
			return true;
	return false;
}

enum exchange_collective exchange_choose(const struct exchange *exchange,
					 const struct vector *vector)
{
	const struct group *group = vector->group;
	const struct coll_cost *cost = &REFERENCE;
	double bytes = (double)coder_bound(exchange->coder, vector->offset, vector->count);
	double sums = (double)coder_sum_bound(exchange->coder, vector->offset, vector->count);
	size_t most = coder_chosen(exchange->coder, vector->offset, vector->count);
	double chosen = most < vector->count ? (double)most : 0; /* 0: dense payloads */
	double gather = gather_s(cost, group->count, bytes, chosen);
	double owners = loses_sums(exchange, vector)
				? INFINITY
				: owners_s(cost, group->count, bytes + sums, chosen);
	double sparse;

	sparse = coll_sparse_cost(cost, group->count, COLL_SPARSE_AUTO, vector->count, (double)most)
			 .seconds;
	if (most < vector->count && sparse < gather && sparse < owners)
		return EXCHANGE_SPARSE;
	return owners < gather ? EXCHANGE_OWNERS : EXCHANGE_GATHER;
}
