/* The parts of a rank that a decision of `--auto` sets. */
#ifndef DSTRAIN_RUNTIME_WORKER_RANK_CHOICE_H
#define DSTRAIN_RUNTIME_WORKER_RANK_CHOICE_H

#include "lib/plan/choice.h"
#include "runtime/job/job.h"

struct rank_choice {
	struct job job;	    /* with the chosen strategy and scheme */
	struct plan plan;   /* without phases if there are no groups */
	struct group world; /* has the plan's islands as its parts, if there are any */
	struct coll_parts *islands;
	double *share;	     /* [world] fractions of the batch; NULL: equal */
	size_t first, count; /* this rank's samples in a batch; count 0: they never change */
};

/* `choice` may be NULL for plain bsp. Borrows `job` and the contents of `world`. */
struct rank_choice *rank_choice_new(const struct choice *choice, const struct job *job,
				    const struct group *world, struct error *err);
void rank_choice_free(struct rank_choice *chosen); /* may be NULL */

#endif
