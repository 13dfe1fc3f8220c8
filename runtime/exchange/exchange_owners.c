/* Compressed reduce-scatter and allgather: the owner of a slice adds the messages, and sends the
 * encoded sum. */
#include "runtime/exchange/exchange_internal.h"

#include "lib/base/slice.h"

/* The segment within a member's slice of the vector. */
static struct vector owned_by(const struct vector *vector, const struct pipeline_segment *segment,
			      int member)
{
	struct vector slice = exchange_slice(segment->transfer, vector,
					     (size_t)vector->group->count, (size_t)member);

	return exchange_segment(&slice, segment);
}

static const struct exchange_codec *codec_of(const struct pipeline_segment *segment)
{
	return segment->transfer->arg;
}

/* An empty part has no message. */
static size_t extra_of(const struct pipeline_segment *segment, const struct vector *part)
{
	return part->count ? codec_of(segment)->extra : 0;
}

static size_t bound_of(const struct exchange *exchange, const struct pipeline_segment *segment,
		       int member)
{
	struct vector part = owned_by(&segment->transfer->due, segment, member);

	return extra_of(segment, &part) + coder_bound(exchange->coder, part.offset, part.count);
}

static int member_after(const struct group *group, int distance)
{
	return (group->index + group->count + distance) % group->count;
}

static int exchange_owners_encode(struct exchange *exchange, const struct pipeline_segment *segment,
				  const struct vector *part, int to, struct error *err)
{
	const struct exchange_codec *codec = codec_of(segment);
	bool is_sum = to == part->group->index;
	size_t length = (is_sum ? codec->encode_sum : codec->encode)(
		exchange, part, codec->arg, coll_round_buffer(segment->round, to), err);

	if (length == 0)
		return -1;
	for (int copy = 2; is_sum && copy < part->group->count; copy++)
		coder_count(exchange->coder, length, part->count);
	coll_round_send(segment->round, to, length);
	return 0;
}

/* Encodes the segment of each other member's slice: each is sent while the next one is encoded. */
static int exchange_owners_scatter(struct exchange *exchange,
				   const struct pipeline_segment *segment, struct error *err)
{
	const struct vector *due = &segment->transfer->due;
	const struct group *group = due->group;
	size_t *in = exchange->numbers, *out = in + group->count;

	for (int i = 0; i < group->count; i++) {
		in[i] = bound_of(exchange, segment, group->index);
		out[i] = bound_of(exchange, segment, i);
	}
	coll_round_begin(segment->round, exchange->env.net, group, COLL_EACH_ITS_OWN,
			 segment->number, in, out);
	for (int distance = 1; distance < group->count; distance++) {
		int to = member_after(group, distance);
		struct vector part = owned_by(due, segment, to);

		if (part.count && exchange_owners_encode(exchange, segment, &part, to, err) < 0)
			return -1;
	}
	return 0;
}

/* Starts the round that sends the sums of the segment to all members. */
static void begin_sums(struct exchange *exchange, const struct pipeline_segment *segment)
{
	const struct vector *due = &segment->transfer->due;
	size_t *most = exchange->numbers, bytes = 0;

	for (int i = 0; i < due->group->count; i++) {
		struct vector part = owned_by(due, segment, i);

		most[i] = extra_of(segment, &part) +
			  coder_sum_bound(exchange->coder, part.offset, part.count);
		bytes += most[i];
	}
	coll_round_begin(segment->round, exchange->env.net, due->group,
			 exchange_gather_algorithm(exchange, segment, bytes), segment->number, most,
			 most);
}

/* Adds the received messages for this rank's slice to its own value, or to its votes, in a fixed
 * order, and encodes the sum. */
static int exchange_owners_add(struct exchange *exchange, const struct pipeline_segment *segment,
			       struct error *err)
{
	const struct group *group = segment->transfer->due.group;
	struct vector own = owned_by(&segment->transfer->due, segment, group->index);

	begin_sums(exchange, segment);
	if (codec_of(segment)->keep(exchange, &own, codec_of(segment)->arg, err) < 0)
		return -1;
	for (int distance = 1; distance < group->count && own.count; distance++)
		if (exchange_take(exchange, segment, &own, member_after(group, -distance),
				  EXCHANGE_OWN_SLICE, err) < 0)
			return -1;
	if (own.count && exchange_owners_encode(exchange, segment, &own, group->index, err) < 0)
		return -1;
	return coll_round_end(segment->begun, err);
}

/* Decodes the sums of the segment of all slices. */
static int exchange_owners_collect(struct exchange *exchange,
				   const struct pipeline_segment *segment, struct error *err)
{
	const struct vector *sum = &segment->transfer->sum;

	for (int distance = 0; distance < sum->group->count; distance++) {
		int owner = member_after(sum->group, -distance);
		struct vector part = owned_by(sum, segment, owner);

		if (part.count && exchange_take(exchange, segment, &part, owner, 0, err) < 0)
			return -1;
	}
	return coll_round_end(segment->begun, err);
}

void exchange_owners(const struct exchange *exchange, const struct exchange_codec *codec,
		     struct transfer *transfer)
{
	const struct vector *due = &transfer->due;
	size_t longest;

	slice_start(due->count, (size_t)due->group->count, 0, &longest);
	transfer->segments = slice_pieces(longest, EXCHANGE_SEGMENT);
	transfer->bytes = coder_bound(exchange->coder, due->offset, due->count);
	transfer->stages[0] = exchange_owners_scatter;
	transfer->stages[1] = exchange_owners_add;
	transfer->stages[2] = exchange_owners_collect;
	transfer->arg = codec;
}
