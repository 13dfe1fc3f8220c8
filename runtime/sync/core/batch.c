/* The size of batches of gradient buckets, by the rule of coll_cost_batches. */
#include "runtime/sync/core/batch.h"

#include "lib/base/slice.h"
#include "runtime/exchange/exchange.h"
#include "runtime/sync/core/strategy.h"

size_t batch_floats(const struct sync_env *env, size_t bucket)
{
	const struct coll_cost *cost = env->world->cost;
	size_t batches;

	if (!cost || env->summing->count == 1)
		return 0;
	batches = coll_cost_batches(cost, exchange_float_s(env->exchange, cost), (double)env->count,
				    (double)bucket);
	return batches ? slice_pieces(env->count, batches) : 0;
}
