/* Planner: predicts the step time of candidate communication plans on given links, and chooses the
 * best. Pure, except that a search reads the clock; JSON as in plan.json. */
#ifndef DSTRAIN_LIB_PLAN_PLAN_H
#define DSTRAIN_LIB_PLAN_PLAN_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/plan/cost.h"
#include "lib/plan/groups.h"

struct error;
struct json;
struct links;

enum plan_kind {
	PLAN_RING,	       /* bsp on a ring of all ranks, in a given or in the best order */
	PLAN_DIRECT,	       /* bsp; slices go directly to their owners and back */
	PLAN_FLAT,	       /* bsp; every rank sends its whole vector to all others */
	PLAN_HALVING_DOUBLING, /* bsp; ranks in the best order */
	PLAN_TREE,
	PLAN_HIERARCHICAL,  /* bsp; within groups, then across them */
	PLAN_SPANNING_TREE, /* bsp; pipelined along `parents` */
	PLAN_DS_SYNC,	    /* weights averaged in groups that change from step to step */
	PLAN_LOCAL_SGD	    /* periodic global average; listed for comparison, never chosen */
};

struct plan {
	enum plan_kind kind;
	bool compressed; /* compressed messages; if hierarchical, only those across groups */
	bool automatic;	 /* COLL_AUTO runs this algorithm, given `network` */
	/* Only for `sync.order: given`, and as a baseline. No other plan depends on the order of
	 * the hosts. */
	bool on_request;
	/* ds_sync: the groups of the first phase sum their gradients in every step, and the last
	 * phase averages the weights of these islands. */
	bool islands;
	char *name;		  /* "ring, given order", "ds_sync 2x2x2, rack-major"; owned */
	struct schedule schedule; /* bsp: a single phase, one group unless hierarchical */
	int *parents;		  /* [world] see spanning_tree.h; owned; NULL for other kinds */
	double step_s, compute_s; /* predicted */
	double comm_s;		  /* total communication; step_s includes only the exposed part */
	double tail_s;		  /* part of comm_s that no computation can hide */
	double codec_s;		  /* encoding and decoding, all of it exposed */
	int exact_after;	  /* steps; 1 for bsp; 0: never */
	double factor;		  /* expected steps to a given loss, relative to bsp */
	double distance;	  /* consensus distance: schedule_distance */
	double contraction_per_s; /* decrease of ln(distance from the mean) per second; INFINITY:
				     exact in every step */
	double bytes_sent;	  /* per step: maximum over ranks, mean over phases */
	struct cost_measured network; /* for the ranks' algorithm choice; zero: they measure it */
	struct cost_measured inside;  /* likewise within islands; zero: the default */
	char *bottleneck;	      /* "rack1.up, 200 Mbit/s, crossed by 2 flows"; owned */
};

struct plan_env {
	const struct links *links;
	const int *host_of; /* [world] */
	int world;
	double bytes;	  /* size of the parameters */
	double compute_s; /* computation of a step; NAN: that of the slowest host in links, or 0 */
	double bsp_overlap, ds_overlap; /* fraction of compute_s that can hide communication */
	int buckets;			/* of bsp's gradients; 0: unknown */
	double bucket_bytes;		/* their minimum size */
	int consensus_period;		/* steps within which averages become exact, if possible */
	bool momentum;			/* ds_sync also averages momentum, doubling the bytes */
	bool adam;			/* the optimizer normalises its updates, or is unknown */
	bool skewed;			/* the ranks sample from different data */
	bool islands;			/* ds_sync may use islands */
	bool equal_weights;		/* a plan in which weights differ is never the choice */
	/*
	 * The recipe's compressor, if any: each candidate is then listed both dense and compressed.
	 * If the links have compute times, its speed is assumed to be that of the median host.
	 */
	struct cost_codec codec;
	const char *scheme; /* its name */
	double search_s;    /* time limit of the local search; 0: enumeration alone. A search within
			       the limit is deterministic */
	uint64_t seed;
	bool assumes_links; /* if no rate is known, plans for equal links instead of failing */
};

/* Sorted by plan_seconds; never empty. The first is the choice: the dense plan of `allreduce:
 * auto`, unless another plan is better by 5 %; ties go to the shorter period. */
struct plan_list {
	struct plan *plans;
	size_t count;
	size_t pairs, unmeasured; /* ordered pairs of hosts; those planned with an assumed rate */
};
int plan_build(struct plan_list *out, const struct plan_env *env, struct error *err);
void plan_list_release(struct plan_list *list);
/* Returns the time for the progress that bsp makes in one step. */
double plan_seconds(const struct plan *plan);
bool plan_is_allreduce(const struct plan *plan);

/* Returns bsp_overlap for gradients of `bytes` that are exchanged in buckets during the backward
 * pass, which is two thirds of the compute time. All buckets except the last can overlap. */
double plan_bsp_overlap(double bytes, double bucket_bytes);

/* Updates the prediction for env->compute_s, which is at least the plan's compute time. */
void plan_set_compute(struct plan *plan, const struct plan_env *env);
/* Replaces the predicted times with those for env->links and env->compute_s. A zeroed plan stands
 * for a ring in the given order. */
void plan_reprice(struct plan *plan, const struct plan_env *env);

/* Returns advice if a host that computes, sends or receives much more slowly than the others
 * dominates the time of `chosen`; otherwise NULL. Caller frees. */
char *plan_advice(const struct plan_env *env, const struct plan *chosen);

/* Returns the first eligible plan whose compression matches `compressed`, or NULL. */
const struct plan *plan_first(const struct plan_list *list, bool compressed);
/* Returns the uncompressed ring in its best order. */
const struct plan *plan_best_ring(const struct plan_list *list);
/* Cost or saving of compression: "compressing with qsgd would make a step 3.2 ms longer here (codec
 * 5.1 ms, saves 1.9 ms on the wire)", with "makes" if `done`. Caller frees. */
char *plan_compression(const char *scheme, const struct plan *dense, const struct plan *compressed,
		       bool done);
/* Like plan_compression, for the best dense and compressed plans, with the decision. Returns NULL
 * if no plan is compressed. Caller frees. */
char *plan_verdict(const char *scheme, const struct plan_list *list);

const char *plan_kind_name(enum plan_kind kind);
struct json *plan_json(const struct plan *plan);
int plan_from_json(struct plan *out, const struct json *json, struct error *err);
/* True if its first phase has the ranks in their given order. */
bool plan_is_in_given_order(const struct plan *plan);
void plan_copy(struct plan *to, const struct plan *from);
void plan_release(struct plan *plan);

#endif
