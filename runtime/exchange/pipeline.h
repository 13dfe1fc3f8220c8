/*
 * Pipelined exchange of compressed vectors. Each vector is split into segments, and each segment
 * passes through up to three stages, with messages in flight between them. A stage runs a window of
 * segments ahead of the next stage, also across vectors, so a batch of vectors waits for the
 * network's latency once per stage.
 *
 * The segments depend only on the lengths of the vectors. The window follows from measurements, and
 * changes no result.
 */
#ifndef DSTRAIN_RUNTIME_EXCHANGE_PIPELINE_H
#define DSTRAIN_RUNTIME_EXCHANGE_PIPELINE_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/coll/coll_round.h"

struct coder;
struct error;
struct exchange;
struct pipeline;
struct pipeline_segment;

enum { PIPELINE_STAGES = 3 };

/* One vector of a step: block[offset .. offset + count). */
struct vector {
	const struct group *group;
	size_t step, offset;
	float *x;
	size_t count;
};

typedef int pipeline_stage(struct exchange *exchange, const struct pipeline_segment *segment,
			   struct error *err);

/* The exchange of one vector. */
struct transfer {
	struct vector sum;	  /* receives the result */
	struct vector due;	  /* the values to encode; may be the same memory */
	size_t segments;	  /* 0: the vector does not use the pipeline */
	size_t bytes;		  /* maximum bytes that the first stage sends over all segments */
	const struct coder *grid; /* if set, cuts lie on its grid */
	/* The first stage must not wait for a peer. The last stage may be NULL. */
	pipeline_stage *stages[PIPELINE_STAGES];
	const void *arg; /* for the stages */
};

struct pipeline_segment {
	const struct transfer *transfer;
	size_t index;		  /* within the transfer */
	struct coll_round *round; /* started by this stage for the next; NULL in the third */
	size_t number;		  /* for coll_round_begin of that round */
	struct coll_round *begun; /* started by the previous stage; this stage must end it */
	bool may_forward;	  /* false: the round must not use a ring */
};

struct pipeline *pipeline_new(struct exchange *exchange, int world);
void pipeline_free(struct pipeline *pipeline); /* may be NULL */

/*
 * Sends the first window of transfers[count], which are borrowed until pipeline_finish. Other
 * collectives may run between the two calls. All members of a group pass the same transfers, unless
 * `mixed`: the transfers then have different groups, and any two ranks list their common transfers
 * in the same order.
 */
int pipeline_start(struct pipeline *pipeline, const struct transfer *transfers, size_t count,
		   bool mixed, struct error *err);
int pipeline_finish(struct pipeline *pipeline, struct error *err);

/* Call coll_round_flush or coll_round_abandon on all rounds in progress. */
void pipeline_flush(struct pipeline *pipeline);
void pipeline_abandon(struct pipeline *pipeline);

#endif
