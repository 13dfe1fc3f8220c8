/* Averages of weights by compressed differences to a reference. */
#include "runtime/exchange/exchange.h"
#include "runtime/exchange/exchange_internal.h"

#include <math.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/coll/coll_volume.h"
#include "runtime/device/cpu.h"
#include "runtime/exchange/offload.h"

/* The factor by which `sent` is nearest to x, so that differences never grow: unbiased payloads may
 * exceed their input. */
static float nearest(const float *x, const float *sent, size_t count)
{
	double both = 0, square = 0;

	for (size_t i = 0; i < count; i++) {
		both += (double)x[i] * (double)sent[i];
		square += (double)sent[i] * (double)sent[i];
	}
	return square > 0 && both > 0 ? (float)(both / square) : 0;
}

/* Completes a message whose payload has `length` bytes, or 0 after an error. */
static size_t add_factor(struct exchange *exchange, const struct vector *difference, bool sized,
			 float *sent, unsigned char *message, size_t length, struct error *err)
{
	size_t count = difference->count;
	float factor;

	memset(sent, 0, count * sizeof(*sent));
	if (length == 0 || coder_decode(exchange->coder, message + EXCHANGE_FACTOR, length, 1,
					difference->offset, sent, count, err) < 0)
		return 0;
	factor = sized ? nearest(difference->x, sent, count) : 1;
	memcpy(message, &factor, sizeof(factor));
	cpu_scale(sent, factor, count);
	return EXCHANGE_FACTOR + length;
}

size_t exchange_encode_difference(struct exchange *exchange, const struct vector *difference,
				  bool sized, float *sent, unsigned char *message,
				  struct error *err)
{
	size_t length = coder_encode(exchange->coder, difference->offset, difference->x,
				     difference->count, message + EXCHANGE_FACTOR, err);

	return add_factor(exchange, difference, sized, sent, message, length, err);
}

int exchange_decode_difference(const struct exchange *exchange, const struct vector *sum, int rank,
			       const unsigned char *message, size_t length, float weight,
			       struct error *err)
{
	float factor = 0;

	if (length >= sizeof(factor))
		memcpy(&factor, message, sizeof(factor));
	if (length < sizeof(factor) || !isfinite(factor))
		return error_peer(err, "rank %d sent a malformed weight update (protocol error)",
				  rank);
	if (coder_decode(exchange->coder, message + sizeof(factor), length - sizeof(factor),
			 weight * factor, sum->offset, sum->x, sum->count, err) < 0)
		return error_prefix(err, "rank %d", rank);
	return 0;
}

/* Encodes the difference, and subtracts the payload from the weights. A GPU's norms include the
 * factor. */
static size_t send_off(struct exchange *exchange, const struct vector *difference, void *weights,
		       unsigned char *message, struct error *err)
{
	float *sent = exchange_scratch(exchange);
	float *x = (float *)weights + difference->offset;
	size_t length = exchange_encode_difference(exchange, difference, !offload_encodes(exchange),
						   sent, message, err);

	for (size_t i = 0; i < difference->count && length; i++)
		x[i] -= sent[i];
	return length;
}

/* An owner contributes its own difference exactly, unless it has only a GPU's codes. */
static int keep_own(struct exchange *exchange, const struct vector *own, void *weights,
		    struct error *err)
{
	if (offload_encodes(exchange) && exchange_plain_codec.keep(exchange, own, NULL, err) < 0)
		return -1;
	cpu_axpy((float *)weights + own->offset, -1, own->x, own->count);
	return 0;
}

/* Encodes an owner's sum, and adds the part that is not sent to its weights. */
static size_t send_sum(struct exchange *exchange, const struct vector *sum, void *weights,
		       unsigned char *message, struct error *err)
{
	float *sent = exchange_scratch(exchange), *x = (float *)weights + sum->offset;
	size_t length = coder_encode_sum(exchange->coder, sum->offset, sum->x, sum->count,
					 message + EXCHANGE_FACTOR, err);

	length = add_factor(exchange, sum, true, sent, message, length, err);
	for (size_t i = 0; i < sum->count && length; i++)
		x[i] += sum->x[i] - sent[i];
	return length;
}

static int add_difference(struct exchange *exchange, const struct vector *sum, int rank,
			  const unsigned char *message, size_t length, struct error *err)
{
	return exchange_decode_difference(exchange, sum, rank, message, length, 1, err);
}

/* Replaces the difference by its sum over the group; subtracts this rank's payload from x. */
static int sum_differences(struct exchange *exchange, const struct vector *difference, float *x,
			   bool owners, struct error *err)
{
	const struct exchange_codec codec = { .arg = x,
					      .extra = EXCHANGE_FACTOR,
					      .encode = send_off,
					      .decode = add_difference,
					      .keep = keep_own,
					      .encode_sum = send_sum };
	SCOPED_FREE struct transfer *transfers = NULL;
	size_t count = 0;
	struct vector run;

	for (size_t span = 0; exchange_next_opaque(exchange, difference, &span, &run); count++) {
		transfers = xgrow(transfers, count, sizeof(*transfers));
		transfers[count] = (struct transfer){ .sum = run, .due = run };
		transfers[count].grid = exchange->on_grid ? exchange->coder : NULL;
		(owners ? exchange_owners : exchange_gather)(exchange, &codec, &transfers[count]);
	}
	if (pipeline_start(exchange->pipeline, transfers, count, false, err) < 0 ||
	    exchange_factors(exchange, difference, 1, x, err) < 0 ||
	    pipeline_finish(exchange->pipeline, err) < 0)
		return exchange_abort(exchange, err);
	return 0;
}

int exchange_average(struct exchange *exchange, const struct group *group, size_t step, float *x,
		     float *reference, struct error *err)
{
	size_t count = exchange->env.count;
	struct vector difference = { .group = group, .step = step, .count = count };

	if (!exchange_is_lossy(exchange))
		return exchange_mean(exchange, group, step, 0, x, count, err);
	if (group->count == 1)
		return 0;
	if (!exchange->difference)
		exchange->difference = xaligned(count * sizeof(*exchange->difference));
	difference.x = exchange->difference;
	for (size_t i = 0; i < count; i++)
		difference.x[i] = x[i] - reference[i];
	exchange_count_dense(exchange, group, count);
	coder_begin(exchange->coder, step, 1, 0, difference.x, count);
	if (sum_differences(exchange, &difference, x, false, err) < 0)
		return -1;
	coder_end(exchange->coder, group->count, 1.0 / group->count, 0, difference.x, count);
	exchange_count_sent(exchange);
	cpu_scale(difference.x, 1 / (float)group->count, count);
	cpu_add(x, difference.x, count);
	cpu_add(reference, difference.x, count);
	return 0;
}

/* A sum of votes would be reduced to signs again, which leaves its owner with a large error. */
static bool prefers_owners(const struct exchange *exchange, const struct vector *difference)
{
	if (exchange->env.params.collective != EXCHANGE_AUTO)
		return exchange->env.params.collective == EXCHANGE_OWNERS;
	return !exchange->acts_alone && exchange_choose(exchange, difference) == EXCHANGE_OWNERS;
}

/* Other threads may use the net at the same time, so the traffic follows from the coded bytes. */
static void count_saved(struct exchange *exchange, const struct vector *difference, bool owners,
			uint64_t coded)
{
	const struct exchange_env *env = &exchange->env;
	uint64_t ranks = (uint64_t)difference->group->count, sent = coded;

	if (exchange->factors)
		sent = 2 * (ranks - 1) * coded / ranks;
	else if (!owners)
		sent = (ranks - 1) * coded;
	exchange->saved += (int64_t)(coll_allreduce_volume(env->net, difference->group,
							   env->algorithm, difference->count) -
				     sent);
}

int exchange_differences(struct exchange *exchange, const struct group *group, size_t step,
			 const struct exchange_differences *differences, struct error *err)
{
	size_t offset = differences->offset, count = differences->count;
	struct vector difference = { group, step, offset, differences->x + offset, count };
	uint64_t coded = coder_report(exchange->coder).bytes;
	bool owners;

	if (group->count == 1 || count == 0 || !coder_is_lossy(exchange->coder, offset, count)) {
		if (differences->error)
			memset(differences->error + offset, 0, count * sizeof(float));
		return group->count == 1 ? 0
					 : exchange_mean(exchange, group, step, offset,
							 difference.x, count, err);
	}
	owners = prefers_owners(exchange, &difference);
	memcpy(differences->error + offset, difference.x, count * sizeof(float));
	coder_begin(exchange->coder, step, 1, offset, difference.x, count);
	if (sum_differences(exchange, &difference, differences->error, owners, err) < 0)
		return -1;
	coder_end(exchange->coder, group->count, 1.0 / group->count, offset, difference.x, count);
	cpu_scale(difference.x, 1 / (float)group->count, count);
	count_saved(exchange, &difference, owners, coder_report(exchange->coder).bytes - coded);
	exchange_publish(exchange);
	return 0;
}

size_t exchange_boundary(const struct exchange *exchange, size_t offset)
{
	struct coder_piece piece;
	size_t span = 0, start, end;

	if (!coder_next(exchange->coder, offset, 1, &span, &piece))
		return offset;
	if (exchange->on_grid)
		return offset - piece.padded % CODER_GRID;
	if (piece.compressor->payload != PAYLOAD_FACTORS || piece.span->rows == 0)
		return offset;
	start = piece.span->offset;
	end = start + piece.span->count;
	return offset - start < end - offset ? start : end;
}
