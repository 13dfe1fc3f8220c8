/*
 * Chooses the collective for a compressed vector by its predicted time on a reference network. The
 * collectives round and add differently, so the choice must not depend on the measured network: a
 * run would otherwise change its results when it is repeated or resumed.
 */
#include "lib/plan/coll_rules.h"
#include "runtime/exchange/exchange_internal.h"
#include "runtime/exchange/residual.h"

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
	static const enum exchange_collective collectives[] = {
		[COLL_METHOD_GATHER] = EXCHANGE_GATHER,
		[COLL_METHOD_OWNERS] = EXCHANGE_OWNERS,
		[COLL_METHOD_SPARSE] = EXCHANGE_SPARSE,
	};
	struct coll_payload payload = {
		.bytes = (double)coder_bound(exchange->coder, vector->offset, vector->count),
		.sum_bytes =
			(double)coder_sum_bound(exchange->coder, vector->offset, vector->count),
		.count = vector->count,
		.chosen = coder_chosen(exchange->coder, vector->offset, vector->count),
		.loses_sums = loses_sums(exchange, vector),
	};

	return collectives[coll_cost_method(&payload, vector->group->count)];
}
