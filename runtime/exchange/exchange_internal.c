/* Common part of the collectives for compressed vectors: segments, buffers, traffic, failures. */
#include "runtime/exchange/exchange_internal.h"

#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/slice.h"
#include "runtime/coll/coll_cost.h"
#include "runtime/coll/coll_volume.h"
#include "runtime/transport/transport.h"

void exchange_count_dense(struct exchange *exchange, const struct group *group, size_t count)
{
	const struct exchange_env *env = &exchange->env;

	exchange->saved += (int64_t)(net_payload_sent(env->net) +
				     coll_allreduce_volume(env->net, group, env->algorithm, count));
}

void exchange_count_sent(struct exchange *exchange)
{
	exchange->saved -= (int64_t)net_payload_sent(exchange->env.net);
}

struct vector exchange_part(const struct vector *of, size_t start, size_t count)
{
	struct vector part = *of;

	part.offset += start;
	part.x += start;
	part.count = count;
	return part;
}

struct vector exchange_segment(const struct vector *vector, const struct segment *segment)
{
	size_t count, start;

	start = slice_start(vector->count, segment->transfer->segments, segment->index, &count);
	return exchange_part(vector, start, count);
}

enum coll_pattern exchange_gather_algorithm(const struct segment *segment, size_t bytes)
{
	const struct group *group = segment->transfer->sum.group;
	const struct coll_cost *cost = coll_cost_of(group);

	return segment->may_forward && coll_cost_best(cost, group->count, bytes) == COLL_RING
		       ? COLL_SAME_RING
		       : COLL_SAME_DIRECT;
}

int exchange_decode(struct exchange *exchange, int rank, const unsigned char *message,
		    size_t length, size_t offset, float *y, size_t count, struct error *err)
{
	if (coder_decode(exchange->coder, message, length, 1, offset, y, count, err) == 0)
		return 0;
	pipeline_flush(exchange->pipeline);
	return error_prefix(err, "rank %d", rank);
}

int exchange_abort(struct exchange *exchange, const struct error *err)
{
	net_abort(exchange->env.net, err->text);
	pipeline_abandon(exchange->pipeline);
	coll_round_abandon(exchange->agreement);
	return -1;
}

void exchange_reserve(struct exchange *exchange, size_t bytes)
{
	if (bytes <= exchange->capacity)
		return;
	free(exchange->message);
	exchange->message = xmalloc(bytes);
	exchange->capacity = bytes;
}
