/* Finds the host or link that slows the steps of a run, from the reports of its ranks. */
#ifndef DSTRAIN_LIB_RUNDIR_SLOW_CAUSE_H
#define DSTRAIN_LIB_RUNDIR_SLOW_CAUSE_H

#include <stdint.h>

struct buf;

/* Sums over the recent steps of one rank. */
struct slow_rank {
	double steps, step_s, bytes;
	double compute_s;     /* includes loading the data */
	double queued_s;      /* longest queueing delay of a message to this rank */
	uint32_t queued_from; /* sender of that message */
};

struct slow_steps {
	const struct slow_rank *ranks; /* [world] */
	const char *const *hosts;      /* [world] */
	uint32_t world;
	double excess_s; /* time by which a step is longer than expected */
	double expected_compute_s;
};

/* Appends the cause, such as "the link of 'h2' is slow (messages queue for up to 1.2 s)". */
void slow_cause(const struct slow_steps *steps, struct buf *out);

#endif
