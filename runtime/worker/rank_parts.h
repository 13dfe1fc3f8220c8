/* The parts with which a rank communicates: its groups, exchange and strategy. */
#ifndef DSTRAIN_RUNTIME_WORKER_RANK_PARTS_H
#define DSTRAIN_RUNTIME_WORKER_RANK_PARTS_H

#include "lib/links/links.h"
#include "lib/plan/groups.h"
#include "runtime/backend/share.h"
#include "runtime/coll/coll_cost.h"
#include "runtime/train/loop.h"
#include "runtime/train/replan.h"
#include "runtime/worker/rank_mesh.h"
#include "runtime/worker/rank_slices.h"

struct controller;
struct rank;
struct rank_choice;
struct rank_plan;

/* State of the rank. Zeroed is valid. */
struct parts {
	struct backend *backend;
	struct loop loop;
	struct net *all, *net; /* see struct backend_peers */
	struct rank_mesh mesh;
	struct rank_slices slices;
	struct exchange *exchange;
	struct coder_span *spans; /* one for each tensor of the model */
	struct group world; /* all ranks in sync's order; loop.world has them in order of numbers */
	struct coll_cost cost;
	struct shares shares;
	int *ranks;
	struct partition by_host;
	struct coll_parts *by_part; /* world.parts */
	float **slots;		    /* of the backend */
	float *label_counts;	    /* of sync_env.head */
	size_t span_count;

	/* For replacing the strategy under `--auto`. */
	struct rank *rank;
	struct sync_env sync_env;
	struct rank_choice *chosen; /* NULL: the job names its strategy */
	struct controller *controller;
	struct links links;

	/* For replacing the plan of a named strategy. */
	struct rank_plan current; /* world 0: the plan never changes */
	struct replan replan;
};

/* Needs parts->all. The world has the plan's order if the recipe asks for it. */
void parts_build_groups(struct rank *rank, struct parts *parts);
/* Replaces the groups with those of parts->slices. */
void parts_narrow_groups(struct rank *rank, struct parts *parts);
/* Needs the groups, parts->backend and parts->loop. Collective if the backend has `join`. */
int parts_build_sync(struct rank *rank, struct parts *parts, const struct sync_budget *budget,
		     struct error *err);
/* Implements ddp.rebuild for a struct parts. The new strategy starts at loop.first_step. */
int parts_drop_ranks(void *arg, const char *lost, struct error *err);
/* Collective, with equal weights. Rebuilds the current strategy; `arg` is the parts. */
int parts_reset_sync(void *arg, struct error *err);
/* Collective. Measures the cost of messages of up to `most` bytes, and the links if `--auto` needs
 * them. Needs the groups. */
int parts_measure(const struct rank *rank, struct parts *parts, size_t most, struct error *err);
/* Makes the ranks choose the algorithms that the plan has predicted, whatever they measured. */
void parts_take_planned_cost(const struct rank_plan *rank_plan, struct coll_cost *cost);
void parts_release(struct parts *parts);

#endif
