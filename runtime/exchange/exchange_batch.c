/*
 * Sums a batch of vectors with lossy compression. Each vector is encoded and added as if it were
 * alone, and the messages of all vectors are in flight together.
 *
 * Hierarchical sums exchange floats within the parts of a group, and compressed messages across
 * them. A rank that holds a piece of its part's sum sends it, and keeps the residual.
 */
#include "runtime/exchange/exchange_internal.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/exchange/residual.h"
#include "runtime/exchange/scaled_factors.h"

/* The ranks that hold a piece, one in each part. */
struct holders {
	struct holders *next;
	struct group group;
	int ranks[];
};

struct batch {
	struct exchange *exchange;
	const struct vector *first; /* all vectors lie in the same array as this one */
	bool hierarchical;
	struct coll_span *runs; /* [run_count] parts of the vectors that are sent as messages */
	size_t run_count;
	struct transfer *transfers; /* [count]; transfers of one group are adjacent */
	size_t count;
	struct holders *holders;
};

/* Inserts the transfer after the last one of its group, or at the end. */
static void add_transfer(struct batch *batch, const struct vector *vector)
{
	struct exchange *exchange = batch->exchange;
	struct transfer transfer = { .sum = *vector, .due = *vector };
	enum exchange_collective collective = exchange->env.params.collective;
	size_t at = batch->count;

	transfer.grid = exchange->on_grid ? exchange->coder : NULL;
	transfer.due.x = residual_due(exchange->residual, vector->offset, vector->x, vector->count);
	if (collective == EXCHANGE_AUTO)
		collective = exchange_choose(exchange, vector);
	if (collective == EXCHANGE_GATHER)
		exchange_gather(exchange, &exchange_plain_codec, &transfer);
	if (collective == EXCHANGE_OWNERS)
		exchange_owners(exchange, &exchange_plain_codec, &transfer);
	while (at > 0 && batch->transfers[at - 1].sum.group != vector->group)
		at--;
	at = at ? at : batch->count;
	batch->transfers = xgrow(batch->transfers, batch->count, sizeof(transfer));
	memmove(batch->transfers + at + 1, batch->transfers + at,
		(batch->count++ - at) * sizeof(transfer));
	batch->transfers[at] = transfer;
}

/* Returns the batch's copy of the group, which is the same for equal groups. */
static const struct group *keep_group(struct batch *batch, const struct group *group)
{
	size_t bytes = (size_t)group->count * sizeof(*group->ranks);
	struct holders *holders;

	for (holders = batch->holders; holders; holders = holders->next)
		if (memcmp(holders->ranks, group->ranks, bytes) == 0)
			return &holders->group;
	holders = xmalloc(sizeof(*holders) + bytes);
	holders->next = batch->holders;
	holders->group = *group;
	holders->group.ranks = memcpy(holders->ranks, group->ranks, bytes);
	batch->holders = holders;
	return &holders->group;
}

/* Adds x[count], a part of one of the vectors. */
static void add_piece(void *arg, const struct group *group, float *x, size_t count)
{
	struct batch *batch = arg;
	struct vector piece = *batch->first;

	piece.group = keep_group(batch, group);
	piece.offset += (size_t)(x - piece.x);
	piece.x = x;
	piece.count = count;
	add_transfer(batch, &piece);
}

static void add_vector(struct batch *batch, const struct vector *vector)
{
	struct vector run;

	for (size_t span = 0; exchange_next_opaque(batch->exchange, vector, &span, &run);) {
		ARRAY_APPEND(batch->runs, batch->run_count, (struct coll_span){ run.x, run.count });
		if (!batch->hierarchical)
			add_transfer(batch, &run);
	}
}

/* largest[count] becomes the maximum over the group. */
static int agree_on_maximum(struct exchange *exchange, const struct group *group, float *largest,
			    size_t count, struct error *err)
{
	struct coll_round *round = exchange->agreement;
	size_t bytes = count * sizeof(*largest), *most = exchange->numbers, length;

	for (int i = 0; i < group->count; i++)
		most[i] = bytes;
	coll_round_begin(round, exchange->env.net, group, COLL_SAME_DIRECT, 0, most, most);
	memcpy(coll_round_buffer(round, group->index), largest, bytes);
	coll_round_send(round, group->index, bytes);
	for (int i = 0; i < group->count; i++) {
		const unsigned char *sizes = coll_round_take(round, i, &length, err);
		float other;

		if (!sizes)
			return -1;
		if (length != bytes)
			return error_peer(err,
					  "rank %d sent %zu bytes of scale factors, expected %zu "
					  "(protocol error)",
					  group->ranks[i], length, bytes);
		for (size_t k = 0; k < count; k++) {
			memcpy(&other, sizes + k * sizeof(other), sizeof(other));
			largest[k] = other > largest[k] ? other : largest[k];
		}
	}
	return coll_round_end(round, err);
}

/* Measures transfers[count], which share one group, for the coder. If votes depend on the
 * maximum magnitude, the members agree on it. */
static int agree_on_sizes(struct exchange *exchange, const struct transfer *transfers, size_t count,
			  struct error *err)
{
	size_t first, end;
	bool needed = false;
	float *sizes;

	coder_sizes(exchange->coder, &first);
	for (size_t i = 0; i < count; i++) {
		const struct vector *due = &transfers[i].due;

		needed |= coder_measure(exchange->coder, due->offset, due->x, due->count);
	}
	if (!needed)
		return 0;
	sizes = coder_sizes(exchange->coder, &end);
	return agree_on_maximum(exchange, transfers->due.group, sizes + first, end - first, err);
}

/* Calls `collective` with the transfers of each group. */
static int for_each_group(const struct batch *batch,
			  int (*collective)(struct exchange *, const struct transfer *, size_t,
					    struct error *),
			  struct error *err)
{
	const struct transfer *transfers = batch->transfers;

	for (size_t first = 0, end = 0; first < batch->count; first = end) {
		while (end < batch->count && transfers[end].sum.group == transfers[first].sum.group)
			end++;
		if (collective(batch->exchange, transfers + first, end - first, err) < 0)
			return -1;
	}
	return 0;
}

/* Blocking collectives run while the first window of the pipeline is in flight. */
static int batch_sum(struct batch *batch, const struct exchange_batch *given, struct error *err)
{
	struct exchange *exchange = batch->exchange;
	const struct exchange_env *env = &exchange->env;
	const struct group *group = batch->first->group;

	for (size_t i = 0; i < given->lossy_count; i++)
		add_vector(batch, &given->lossy[i]);
	if (batch->hierarchical && coll_across_begin(env->net, group, batch->runs, batch->run_count,
						     add_piece, batch, err) < 0)
		return -1;
	coder_clear_sizes(exchange->coder);
	if (for_each_group(batch, agree_on_sizes, err) < 0 ||
	    pipeline_start(exchange->pipeline, batch->transfers, batch->count, batch->hierarchical,
			   err) < 0 ||
	    for_each_group(batch, exchange_sparse, err) < 0 ||
	    exchange_factors(exchange, given->lossy, given->lossy_count, NULL, err) < 0 ||
	    coll_allreduce_many(env->net, group, env->algorithm, given->exact, given->exact_count,
				err) < 0 ||
	    pipeline_finish(exchange->pipeline, err) < 0)
		return -1;
	for (size_t i = 0; i < batch->count; i++) {
		const struct vector *sum = &batch->transfers[i].sum;

		coder_count_votes(exchange->coder, sum->offset, sum->x, sum->count);
	}
	if (batch->hierarchical &&
	    coll_across_end(env->net, group, batch->runs, batch->run_count, err) < 0)
		return -1;
	return exchange->scaled
		       ? scaled_factors_sum(exchange, given->lossy, given->lossy_count, err)
		       : 0;
}

int exchange_batch(struct exchange *exchange, const struct exchange_batch *given, struct error *err)
{
	const struct group *group = given->lossy->group;
	struct batch batch = { .exchange = exchange,
			       .first = given->lossy,
			       .hierarchical = exchange->env.algorithm == COLL_HIERARCHICAL &&
					       coll_parts_count(group->parts) > 1 };
	int status = batch_sum(&batch, given, err) < 0 ? exchange_abort(exchange, err) : 0;

	while (batch.holders) {
		struct holders *next = batch.holders->next;

		free(batch.holders);
		batch.holders = next;
	}
	free(batch.transfers);
	free(batch.runs);
	return status;
}
