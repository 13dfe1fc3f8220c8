/* Pipelined exchange of compressed vectors. */
#include "runtime/exchange/pipeline.h"

#include <stdlib.h>

#include "lib/base/memory.h"
#include "runtime/coll/coll_cost.h"

enum { HOPS = PIPELINE_STAGES - 1 }; /* rounds of a segment */

/* The next segment of a stage. */
struct cursor {
	size_t transfer, index;
	size_t done; /* segments of all transfers */
};

struct pipeline {
	struct exchange *exchange;
	int world;
	struct coll_round **rounds; /* [round_count]: HOPS for each segment in flight, reused */
	size_t round_count;

	const struct transfer *transfers;
	bool mixed;
	size_t segments; /* of all transfers */
	size_t depth;	 /* segments by which a stage leads the next one */
	struct cursor cursors[PIPELINE_STAGES];
};

static struct coll_round *round_of(struct pipeline *pipeline, size_t segment, size_t hop)
{
	size_t index = segment % (pipeline->depth + 1) * HOPS + hop;

	while (pipeline->round_count <= index)
		ARRAY_APPEND(pipeline->rounds, pipeline->round_count,
			     coll_round_new(pipeline->world));
	return pipeline->rounds[index];
}

/*
 * Runs a stage for its next segment. With mixed groups, ranks count segments differently. All
 * rounds of a stage then share a number, and messages are matched by their order, which forwarding
 * would change.
 */
static int pipeline_advance(struct pipeline *pipeline, size_t stage, struct error *err)
{
	struct cursor *cursor = &pipeline->cursors[stage];
	size_t position = cursor->done++;
	struct pipeline_segment segment = {
		.round = stage < HOPS ? round_of(pipeline, position, stage) : NULL,
		.number = pipeline->mixed ? stage : position,
		.begun = stage > 0 ? round_of(pipeline, position, stage - 1) : NULL,
		.may_forward = !pipeline->mixed,
	};

	while (cursor->index == pipeline->transfers[cursor->transfer].segments) {
		cursor->transfer++;
		cursor->index = 0;
	}
	segment.transfer = &pipeline->transfers[cursor->transfer];
	segment.index = cursor->index++;
	if (!segment.transfer->stages[stage])
		return 0;
	return segment.transfer->stages[stage](pipeline->exchange, &segment, err);
}

/* At tick t, stage s handles segment t - s * depth. */
static int pipeline_run(struct pipeline *pipeline, size_t from, size_t to, struct error *err)
{
	for (size_t tick = from; tick < to; tick++)
		for (size_t stage = 0; stage < PIPELINE_STAGES; stage++)
			if (tick >= stage * pipeline->depth &&
			    pipeline->cursors[stage].done < pipeline->segments &&
			    pipeline_advance(pipeline, stage, err) < 0)
				return -1;
	return 0;
}

struct pipeline *pipeline_new(struct exchange *exchange, int world)
{
	struct pipeline *pipeline = xcalloc(1, sizeof(*pipeline));

	pipeline->exchange = exchange;
	pipeline->world = world;
	return pipeline;
}

void pipeline_free(struct pipeline *pipeline)
{
	if (!pipeline)
		return;
	for (size_t i = 0; i < pipeline->round_count; i++)
		coll_round_free(pipeline->rounds[i]);
	free(pipeline->rounds);
	free(pipeline);
}

int pipeline_start(struct pipeline *pipeline, const struct transfer *transfers, size_t count,
		   bool mixed, struct error *err)
{
	size_t segments = 0, bytes = 0; /* bytes: the most that a segment sends */

	for (size_t i = 0; i < count; i++) {
		const struct transfer *transfer = &transfers[i];

		segments += transfer->segments;
		if (transfer->segments && transfer->bytes / transfer->segments > bytes)
			bytes = transfer->bytes / transfer->segments;
	}
	pipeline->transfers = transfers;
	pipeline->mixed = mixed;
	pipeline->segments = segments;
	pipeline->depth = count ? coll_depth(transfers->sum.group, bytes, segments) : 0;
	for (size_t stage = 0; stage < PIPELINE_STAGES; stage++)
		pipeline->cursors[stage] = (struct cursor){ 0 };
	return pipeline_run(pipeline, 0, pipeline->depth, err);
}

int pipeline_finish(struct pipeline *pipeline, struct error *err)
{
	return pipeline_run(pipeline, pipeline->depth, pipeline->segments + HOPS * pipeline->depth,
			    err);
}

void pipeline_flush(struct pipeline *pipeline)
{
	for (size_t i = 0; i < pipeline->round_count; i++)
		coll_round_flush(pipeline->rounds[i]);
}

void pipeline_abandon(struct pipeline *pipeline)
{
	for (size_t i = 0; i < pipeline->round_count; i++)
		coll_round_abandon(pipeline->rounds[i]);
}
