/* Common part of the collectives for compressed vectors: segments, buffers, traffic, failures. */
#include "runtime/exchange/exchange_internal.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/slice.h"
#include "runtime/coll/coll_cost.h"
#include "runtime/coll/coll_volume.h"
#include "runtime/compress/core/codes.h"
#include "runtime/compress/core/levels.h"
#include "runtime/exchange/payloads.h"
#include "runtime/exchange/residual.h"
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

static size_t cut_on_grid(const struct coder *coder, const struct vector *vector, size_t at)
{
	struct coder_piece piece = { 0 };

	if (!coder || at == vector->count)
		return at;
	coder_next(coder, vector->offset + at, 1, &(size_t){ 0 }, &piece);
	return at - piece.padded % CODER_GRID;
}

struct vector exchange_slice(const struct transfer *transfer, const struct vector *vector,
			     size_t parts, size_t index)
{
	size_t count, start = slice_start(vector->count, parts, index, &count);
	size_t end = cut_on_grid(transfer->grid, vector, start + count);

	start = cut_on_grid(transfer->grid, vector, start);
	return exchange_part(vector, start, end - start);
}

struct vector exchange_segment(const struct vector *vector, const struct pipeline_segment *segment)
{
	return exchange_slice(segment->transfer, vector, segment->transfer->segments,
			      segment->index);
}

/* Checks a message for `sum`, and stores it in a term for the GPU. */
static int store_term(const struct exchange *exchange, const struct vector *sum, int term,
		      const unsigned char *message, size_t length, struct error *err)
{
	const struct offload *offload = &exchange->offload;
	struct levels levels = { offload->layout.term_width, offload->layout.term_block };
	struct payloads rest = payloads_of(message, length);
	struct coder_piece piece;
	struct coded payload;
	size_t span = 0;

	while (coder_next(exchange->coder, sum->offset, sum->count, &span, &piece)) {
		size_t bytes = levels_length(&levels, piece.count);
		size_t at = levels_length(&levels, (size_t)term * offload->padded + piece.padded);

		if (payloads_next(&rest, &payload, err) < 0)
			return -1;
		if (!piece.encoded)
			continue;
		if (codes_check_length(payload.length, payload.as_sum + bytes, err) < 0)
			return -1;
		/* A sum begins with its width. */
		memcpy(offload->terms + at, payload.bytes + payload.as_sum, bytes);
		if (!levels_scale(&levels, offload->terms + at, piece.count, 1))
			return error_set(err, "invalid compressed payload: bad scale");
	}
	return payloads_end(&rest, err);
}

int exchange_take(struct exchange *exchange, const struct pipeline_segment *segment,
		  const struct vector *sum, int from, int term, struct error *err)
{
	const struct exchange_codec *codec = segment->transfer->arg;
	size_t length;
	const unsigned char *message = coll_round_take(segment->begun, from, &length, err);

	if (!message)
		return -1;
	if (term != EXCHANGE_OWN_SLICE && exchange->offload.terms)
		return store_term(exchange, sum, term, message, length, err);
	if (term == 0)
		memset(sum->x, 0, sum->count * sizeof(*sum->x));
	return codec->decode(exchange, sum, sum->group->ranks[from], message, length, err);
}

enum coll_pattern exchange_gather_algorithm(const struct exchange *exchange,
					    const struct pipeline_segment *segment, size_t bytes)
{
	const struct group *group = segment->transfer->sum.group;
	const struct coll_cost *cost = coll_cost_of(group);
	bool may_forward = segment->may_forward && !coder_is_uneven(exchange->coder);

	return may_forward && coll_cost_best(cost, group->count, bytes) == COLL_RING
		       ? COLL_SAME_RING
		       : COLL_SAME_DIRECT;
}

int exchange_abort(struct exchange *exchange, const struct error *err)
{
	net_revoke(exchange->env.net, err->text);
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

float *exchange_scratch(struct exchange *exchange)
{
	if (!exchange->sent) /* the grid may lengthen an owner's slice, and then its segment */
		exchange->sent = xaligned((EXCHANGE_SEGMENT + 2 * CODER_GRID) * sizeof(float));
	return exchange->sent;
}

/* Subtracts a message for `due` from the residual. Returns its length, or 0 on error. */
static size_t settled(struct exchange *exchange, const struct vector *due,
		      const unsigned char *message, size_t length, struct error *err)
{
	if (length == 0 || residual_settle(exchange->residual, exchange->coder, message, length,
					   due->offset, due->count, err) < 0)
		return 0;
	return length;
}

static size_t plain_encode(struct exchange *exchange, const struct vector *due, void *arg,
			   unsigned char *message, struct error *err)
{
	(void)arg;
	return settled(exchange, due, message,
		       coder_encode(exchange->coder, due->offset, due->x, due->count, message, err),
		       err);
}

static int plain_decode(struct exchange *exchange, const struct vector *sum, int rank,
			const unsigned char *message, size_t length, struct error *err)
{
	if (coder_decode(exchange->coder, message, length, 1, sum->offset, sum->x, sum->count,
			 err) == 0)
		return 0;
	pipeline_flush(exchange->pipeline);
	return error_prefix(err, "rank %d", rank);
}

static int plain_keep(struct exchange *exchange, const struct vector *own, void *arg,
		      struct error *err)
{
	(void)arg;
	exchange_reserve(exchange, coder_bound(exchange->coder, own->offset, own->count));
	return coder_cast_votes(exchange->coder, own->offset, own->x, own->count, exchange->message,
				err);
}

static size_t plain_encode_sum(struct exchange *exchange, const struct vector *sum, void *arg,
			       unsigned char *message, struct error *err)
{
	(void)arg;
	coder_count_votes(exchange->coder, sum->offset, sum->x, sum->count);
	return settled(
		exchange, sum, message,
		coder_encode_sum(exchange->coder, sum->offset, sum->x, sum->count, message, err),
		err);
}

const struct exchange_codec exchange_plain_codec = { .encode = plain_encode,
						     .decode = plain_decode,
						     .keep = plain_keep,
						     .encode_sum = plain_encode_sum };
