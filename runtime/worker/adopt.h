/* A rank that runs an unchanged PyTorch script and communicates for it: model.command. */
#ifndef DSTRAIN_RUNTIME_WORKER_ADOPT_H
#define DSTRAIN_RUNTIME_WORKER_ADOPT_H

#include <stdatomic.h>

#include "lib/protocol/rank_plan.h"
#include "runtime/job/job.h"

struct control_frame;
struct error;

/* The plan for a script's model, shared by a worker's ranks. It lives as long as the process. */
struct announcement {
	struct job chosen; /* read from the final recipe */
	/* A shallow copy of the original job, made before the ranks start. It then borrows the
	 * exchange settings of `chosen`. */
	struct job job;
	struct rank_plan plan;
	atomic_bool settled; /* the members above are final */
};

/* Handles CONTROL_SETTLED, on the worker's main thread. */
int adopt_take_plan(struct announcement *announcement, const struct control_frame *frame, int world,
		    struct error *err);
/* Thread function: reports READY, steps, and DONE or FAILED; returns NULL. */
void *adopt_main(void *rank);

#endif
