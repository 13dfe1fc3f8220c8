/* Compressed sums by an allgather of whole messages. */
#include "runtime/exchange/exchange_internal.h"

#include "lib/base/slice.h"

/* Encodes a segment, and sends it to all members. */
static int exchange_gather_begin(struct exchange *exchange, const struct pipeline_segment *segment,
				 struct error *err)
{
	const struct exchange_codec *codec = segment->transfer->arg;
	struct vector due = exchange_segment(&segment->transfer->due, segment);
	const struct group *group = due.group;
	size_t *most = exchange->numbers, length;

	for (int i = 0; i < group->count; i++)
		most[i] = codec->extra + coder_bound(exchange->coder, due.offset, due.count);
	coll_round_begin(
		segment->round, exchange->env.net, group,
		exchange_gather_algorithm(exchange, segment, (size_t)group->count * most[0]),
		segment->number, most, most);
	length = codec->encode(exchange, &due, codec->arg,
			       coll_round_buffer(segment->round, group->index), err);
	if (length == 0)
		return -1;
	coll_round_send(segment->round, group->index, length);
	return 0;
}

/* Decodes all members' messages of a segment, in the group's order. */
static int exchange_gather_finish(struct exchange *exchange, const struct pipeline_segment *segment,
				  struct error *err)
{
	struct vector sum = exchange_segment(&segment->transfer->sum, segment);

	for (int i = 0; i < sum.group->count; i++)
		if (exchange_take(exchange, segment, &sum, i, i, err) < 0)
			return -1;
	return coll_round_end(segment->begun, err);
}

void exchange_gather(const struct exchange *exchange, const struct exchange_codec *codec,
		     struct transfer *transfer)
{
	const struct vector *due = &transfer->due;

	transfer->segments = slice_pieces(due->count, EXCHANGE_SEGMENT);
	transfer->bytes = (size_t)(due->group->count - 1) *
			  coder_bound(exchange->coder, due->offset, due->count);
	transfer->stages[0] = exchange_gather_begin;
	transfer->stages[1] = exchange_gather_finish;
	transfer->arg = codec;
}
