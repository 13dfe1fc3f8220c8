/*
 * The size of batches of gradient buckets. Each batch waits for a round trip, and the last batch
 * cannot overlap with the backward pass. If all gradients take T to send and a round trip takes R,
 * k batches lose up to k R + T / k, which is smallest for k = sqrt(T / R).
 */
#include "runtime/sync/core/batch.h"

#include <math.h>

#include "lib/base/slice.h"
#include "runtime/coll/coll_cost.h"
#include "runtime/exchange/exchange.h"
#include "runtime/sync/core/sync.h"

enum { LONG_BUCKET = 8 }; /* round trips; a bucket that takes so long is sent alone */

size_t batch_floats(const struct sync_env *env, size_t bucket)
{
	const struct coll_cost *cost = env->world->cost;
	double in_flight; /* floats that are sent during a round trip */

	if (!cost || env->summing->count == 1)
		return 0;
	in_flight = 2 * cost->alpha_s / exchange_float_s(env->exchange, cost);
	if (!(LONG_BUCKET * in_flight > (double)bucket))
		return 0;
	return slice_pieces(env->count, (size_t)fmax(sqrt((double)env->count / in_flight), 1));
}
