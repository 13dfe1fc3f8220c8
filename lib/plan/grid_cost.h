/* Internal to the grid planner: the cuts and the step time for one shape and order of ranks. */
#ifndef DSTRAIN_LIB_PLAN_GRID_COST_H
#define DSTRAIN_LIB_PLAN_GRID_COST_H

#include "lib/plan/grid.h"

/* Working state, reused for many orders. */
struct grid_trial {
	const struct grid_env *env;
	const struct cost_env *cost; /* links without unknown rates */
	const struct grid_shape *shape;
	const int *order; /* [world]; the ranks beyond the grid are spare */
	struct grid grid; /* the result; its arrays have room for any shape */

	/* Seconds per micro-batch of each stage of each replica, [world]. */
	double *block_s, *head_s, *message_s, *hop_s;
	double *next_s; /* [stages] time with one more block */
	double *room;	/* [hosts] unused memory */
};

void grid_trial_init(struct grid_trial *trial, const struct grid_env *env,
		     const struct cost_env *cost);
/* Cuts the model for trial->shape and `order`, and sets trial->grid. With `shares_links`, uses the
 * flow model, in which transfers compete; this is too slow for a search. */
void grid_try(struct grid_trial *trial, const int *order, bool shares_links);
void grid_trial_release(struct grid_trial *trial);

#endif
