/* Internal to the mesh planner: the cuts and the step time for one shape and order of ranks. */
#ifndef DSTRAIN_LIB_PLAN_MESH_COST_H
#define DSTRAIN_LIB_PLAN_MESH_COST_H

#include "lib/plan/mesh_env.h"

/* Working state, reused for many orders. */
struct mesh_trial {
	const struct mesh_env *env;
	const struct cost_env *cost; /* links without unknown rates */
	const struct mesh_shape *shape;
	const int *order; /* [world]; the ranks beyond the mesh are spare */
	struct mesh mesh; /* the result; its arrays have room for any shape */

	/* Seconds per micro-batch of each stage of each replica, [world]. */
	struct mesh_cell {
		double block_s, head_s, message_s, hop_s;
	} * cells;
	double *next_s; /* [stages] time with one more block */
	double *room;	/* [hosts] unused memory */
};

void mesh_trial_init(struct mesh_trial *trial, const struct mesh_env *env,
		     const struct cost_env *cost);
/* Cuts the model for trial->shape and `order`, and sets trial->mesh. With `shares_links`, uses the
 * flow model, in which transfers compete; this is too slow for a search. */
void mesh_try(struct mesh_trial *trial, const int *order, bool shares_links);
void mesh_trial_release(struct mesh_trial *trial);

#endif
