/* Prepares a rank to plan again during the run. */
#ifndef DSTRAIN_RUNTIME_WORKER_RANK_REPLAN_H
#define DSTRAIN_RUNTIME_WORKER_RANK_REPLAN_H

#include <stdbool.h>

struct loop;
struct rank;
struct rank_plan;
struct replan;

/* Returns false, on all ranks, if the run keeps its plan. Otherwise sets *current to the hosts and
 * a copy of any plan. The caller releases it in either case. *out borrows the other arguments. */
bool rank_replan_init(struct replan *out, struct rank_plan *current, const struct rank *rank,
		      struct loop *loop);

#endif
