/* Chooses the loaned hosts that a queue returns, by the rule of the simulator. */
#ifndef DSTRAIN_LIB_QUEUE_RECLAIM_COST_H
#define DSTRAIN_LIB_QUEUE_RECLAIM_COST_H

#include "lib/queue/job_queue.h"

struct reclaim_host {
	const char *machine;
	bool chosen; /* the caller sets it for hosts that are being reclaimed already */
	double cost; /* out: as in loans_charge, before any further host is chosen */
};

/* Sets the costs, and chooses up to `wanted` more hosts: idle hosts, then hosts whose jobs can
 * shrink, then the cheapest to preempt. */
void reclaim_choose(const struct job_queue *queue, struct reclaim_host *hosts, size_t count,
		    size_t wanted);

#endif
