/* Accumulates the cost of a collective stage by stage. A stage is a set of concurrent messages. */
#ifndef DSTRAIN_LIB_PLAN_COST_STAGE_H
#define DSTRAIN_LIB_PLAN_COST_STAGE_H

#include "lib/links/flow.h"
#include "lib/plan/cost_env.h"

/*
 * A rank's own work for a message: wake-up, system calls, encryption. Measured: 16 us per round
 * where each of two ranks has a core (`dstrain bench allreduce --hosts local:2 -b 4096 -e 4096
 * --set transport.shared_memory=no --set sync.allreduce=ring`), several times as much where they
 * share one.
 */
#define COST_ROUND_S 30e-6

/* Concurrent flows of a stage. */
struct cost_stage {
	struct flow_hop *hops;
	struct flow *flows;
	int *group; /* group of each flow */
	double *finish;
	size_t hop_count, count;
};

/* Time of the groups in the stages so far. */
struct cost_total {
	const struct cost_env *env;
	int groups;
	struct cost_stage stage;
	double *seconds, *latency; /* [groups] */
	struct cost_group {
		double seconds, latency, least; /* `least` bounds their sum from below */
	} * in_stage;				/* [groups] */
	double longest_s;			/* longest stage so far */
	struct cost cost;
};

/* Returns an empty total with capacity for `hops` hops per stage. */
struct cost_total cost_total_new(const struct cost_env *env, int groups, int hops);
/* Returns the cost of the slowest group. Releases `total`. */
struct cost cost_total_end(struct cost_total *total, double bytes_sent);

/* Adds a ring for each group of `rings`: an allreduce of `bytes` (2 passes), or half of one (1
 * pass). If `total` has a single group, all rings belong to it. */
void cost_add_rings(struct cost_total *total, const struct partition *rings, int passes,
		    double bytes);
/* Like cost_add_rings, for an allgather of `bytes` from each member. */
void cost_add_gathers(struct cost_total *total, const struct partition *rings, double bytes);
/* Adds a pipeline of env->bytes along the trees `parents` [world], in messages of `segment` bytes:
 * from the roots (1 pass), or to them and back (2 passes). It belongs to group 0. */
void cost_add_trees(struct cost_total *total, const int *parents, int passes, double segment);
/* Adds a single message between two ranks of a group. */
void cost_add_message(struct cost_total *total, int group, int from, int to, double bytes);
/* Runs the added flows; the next stage is empty. */
void cost_run_stage(struct cost_total *total);

/* Runs a separate stage: an all-to-all within each group, with messages of `bytes`. */
void cost_run_pairs(struct cost_total *total, const struct partition *groups, double bytes);

/* Two all-to-all phases, of which the second forwards each segment of the first as it arrives. */
struct cost_phases {
	double first, second; /* bytes between two ranks */
	double segment;	      /* bytes of one message */
};
void cost_run_phases(struct cost_total *total, const struct partition *groups,
		     struct cost_phases phases);

/* Latency of the first byte of a message between two hosts. */
double cost_latency(const struct cost_env *env, int from, int to);
/* Time of a message between two ranks, without other traffic. */
double cost_message(const struct cost_env *env, int from, int to, double bytes);
int cost_largest_group(const struct partition *partition);
/* Rings across the groups: ring j has rank j of each. Ranks of smaller groups are in several
 * rings. */
struct partition cost_across_groups(const struct partition *partition);

#endif
