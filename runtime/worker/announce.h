/* Announces the model that a command has built, and receives the plan that is chosen for it. */
#ifndef DSTRAIN_RUNTIME_WORKER_ANNOUNCE_H
#define DSTRAIN_RUNTIME_WORKER_ANNOUNCE_H

#include <stdatomic.h>

#include "lib/protocol/rank_plan.h"
#include "runtime/job/job.h"

struct control_frame;
struct error;
struct rank;

/* The orchestrator's answer, shared by the ranks of a worker. It lives as long as the process. */
struct announcement {
	struct job chosen; /* read from the final recipe */
	/* A shallow copy of the original job, made before the ranks start. It then borrows the
	 * exchange settings of `chosen`. */
	struct job job;
	struct rank_plan plan;
	atomic_bool settled; /* the members above are final */
};

/* Handles CONTROL_SETTLED, on the worker's main thread. */
int announce_take(struct announcement *announcement, const struct control_frame *frame, int world,
		  struct error *err);
/*
 * Reports the outline of the rank's model. Sets *job and *plan (NULL: none) to those to train
 * with; if the plan depends on the model, blocks until the orchestrator has chosen it.
 */
int rank_announce(struct rank *rank, const char *outline, const struct job **job,
		  const struct rank_plan **plan, struct error *err);

#endif
