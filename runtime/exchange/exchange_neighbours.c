/* Messages between neighbours in a communication graph: weights, or compressed differences. */
#include "runtime/exchange/exchange.h"
#include "runtime/exchange/exchange_internal.h"

#include <assert.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/slice.h"
#include "runtime/device/cpu.h"

enum { RIDERS = 4 }; /* maximum */

/* Arguments of one call. */
struct call {
	struct exchange *exchange;
	const struct exchange_edges *edges;
	const struct exchange_gossip *gossip;
	bool exact;
};

/* Number of riders in segment k: all are in the first one. */
static size_t riders_in(const struct call *call, size_t k)
{
	return k == 0 ? call->gossip->rider_count * sizeof(float) : 0;
}

static size_t bound_of(const struct call *call, const struct vector *segment, size_t k)
{
	size_t bytes = call->exact ? segment->count * sizeof(float)
				   : EXCHANGE_FACTOR + coder_bound(call->exchange->coder,
								   segment->offset, segment->count);

	return riders_in(call, k) + bytes;
}

/* Encodes a segment, and replaces it with the value sent. Returns the length, or 0 on error. */
static size_t write_message(const struct call *call, const struct vector *segment, size_t k,
			    unsigned char *message, struct error *err)
{
	size_t ahead = riders_in(call, k), bytes = segment->count * sizeof(float), length;

	if (ahead)
		memcpy(message, call->gossip->riders, ahead);
	if (call->exact) {
		memcpy(message + ahead, segment->x, bytes);
		return ahead + bytes;
	}
	length = exchange_encode_difference(call->exchange, segment, true,
					    exchange_scratch(call->exchange), message + ahead, err);
	memcpy(segment->x, call->exchange->sent, bytes);
	return length ? ahead + length : 0;
}

static int exchange_neighbours_begin(struct exchange *exchange,
				     const struct pipeline_segment *segment, struct error *err)
{
	const struct call *call = segment->transfer->arg;
	struct vector due = exchange_segment(&segment->transfer->due, segment);
	const struct group *group = due.group;
	struct coll_round *round = segment->round;
	size_t k = segment->index, most = bound_of(call, &due, k), length;
	size_t *in = exchange->numbers, *out = in + group->count;

	for (int i = 0; i < group->count; i++) {
		bool other = i != group->index;

		in[i] = other && call->edges->weight[i] != 0 ? most : 0;
		out[i] = other && call->edges->to[i] ? most : 0;
	}
	coll_round_begin(round, exchange->env.net, group, COLL_EACH_ITS_OWN, segment->number, in,
			 out);
	exchange_reserve(exchange, most);
	length = write_message(call, &due, k, exchange->message, err);
	if (length == 0)
		return -1;
	for (int i = 0; i < group->count; i++) {
		if (out[i] == 0)
			continue;
		memcpy(coll_round_buffer(round, i), exchange->message, length);
		coll_round_send(round, i, length);
		exchange->saved +=
			(int64_t)(riders_in(call, k) + due.count * sizeof(float)) - (int64_t)length;
	}
	return 0;
}

/* Adds a message of member i to the segment of sums, and its riders to their sums. */
static int read_message(const struct call *call, const struct vector *sum, size_t k, int i,
			const unsigned char *message, size_t length, float *riders,
			struct error *err)
{
	size_t ahead = riders_in(call, k), bytes = sum->count * sizeof(float);
	int rank = sum->group->ranks[i];
	float weight = call->edges->weight[i];

	if (length < ahead || (call->exact && length != ahead + bytes))
		return error_peer(
			err, "rank %d sent a message of %zu bytes, expected %zu (protocol error)",
			rank, length, ahead + bytes);
	for (size_t r = 0; r < ahead / sizeof(float); r++) {
		float rider;

		memcpy(&rider, message + r * sizeof(float), sizeof(rider));
		riders[r] += weight * rider;
	}
	if (!call->exact)
		return exchange_decode_difference(call->exchange, sum, rank, message + ahead,
						  length - ahead, weight, err);
	cpu_axpy(sum->x, weight, (const float *)(const void *)(message + ahead), sum->count);
	return 0;
}

static void add_own(const struct call *call, const struct vector *sum, size_t k, float *riders)
{
	float weight = call->edges->weight[sum->group->index];

	cpu_axpy(sum->x, weight, call->gossip->x + sum->offset, sum->count);
	for (size_t r = 0; r < riders_in(call, k) / sizeof(float); r++)
		riders[r] += weight * call->gossip->riders[r];
}

static int exchange_neighbours_finish(struct exchange *exchange,
				      const struct pipeline_segment *segment, struct error *err)
{
	const struct call *call = segment->transfer->arg;
	struct vector sum = exchange_segment(&segment->transfer->sum, segment);
	const struct group *group = sum.group;
	struct coll_round *round = segment->begun;
	float riders[RIDERS] = { 0 };
	size_t k = segment->index;

	(void)exchange;
	for (int i = 0; i < group->count; i++) {
		const unsigned char *message;
		size_t length;

		if (i == group->index)
			add_own(call, &sum, k, riders);
		if (i == group->index || call->edges->weight[i] == 0)
			continue;
		message = coll_round_take(round, i, &length, err);
		if (!message || read_message(call, &sum, k, i, message, length, riders, err) < 0)
			return -1;
	}
	if (riders_in(call, k))
		memcpy(call->gossip->riders, riders, riders_in(call, k));
	return coll_round_end(round, err);
}

int exchange_neighbours(struct exchange *exchange, const struct group *group, size_t step,
			const struct exchange_edges *edges, const struct exchange_gossip *gossip,
			struct error *err)
{
	struct call call = { .exchange = exchange,
			     .edges = edges,
			     .gossip = gossip,
			     .exact = gossip->exact || !exchange_is_lossy(exchange) };
	size_t count = exchange->env.count, targets = 0;
	struct transfer transfer = {
		.sum = { .group = group, .step = step, .x = gossip->sum, .count = count },
		.due = { .group = group, .step = step, .x = gossip->x, .count = count },
		.segments = slice_pieces(count, EXCHANGE_SEGMENT),
		.stages = { exchange_neighbours_begin, exchange_neighbours_finish },
		.arg = &call,
	};

	assert(gossip->rider_count <= RIDERS);
	for (int i = 0; i < group->count; i++)
		targets += edges->to[i];
	transfer.bytes = targets * bound_of(&call, &transfer.due, 0);
	if (!call.exact)
		coder_begin(exchange->coder, step, 1, 0, gossip->x, count);
	if (pipeline_start(exchange->pipeline, &transfer, 1, false, err) < 0 ||
	    pipeline_finish(exchange->pipeline, err) < 0)
		return exchange_abort(exchange, err);
	return 0;
}
