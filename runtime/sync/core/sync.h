/* Synchronisation: the interface of a strategy, and `sync`, which runs one for a rank. Gradients
 * travel in buckets on a communication thread while backward still computes. */
#ifndef DSTRAIN_RUNTIME_SYNC_H
#define DSTRAIN_RUNTIME_SYNC_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/config/opt.h"
#include "lib/config/registry.h"
#include "lib/protocol/drift.h"
#include "runtime/coll/coll.h"
#include "runtime/exchange/buckets.h"
#include "runtime/exchange/state_array.h"

struct buf;
struct error;
struct exchange;
struct links;
struct net;
struct plan;
struct plan_env;
struct sync;

enum sync_stop {
	SYNC_GO_ON,
	SYNC_STOP, /* requested; the run may be resumed later */
	SYNC_END,  /* as if all steps were completed */
	SYNC_SAVE  /* write a checkpoint, and go on; told once */
};

/* Budget of asynchronous ranks, and their cuts: in steps, counted over all ranks and divided by
 * their number. */
struct sync_budget {
	size_t first, steps;		     /* completed before this run; at its end */
	size_t eval_every, checkpoint_every; /* 0: only at the end */
	/* Rank 0 alone: whether the run has to end or to save now. NULL: it never has. */
	enum sync_stop (*stop)(void *arg);
	void *arg;
};

/* Environment of a strategy. Borrowed until fini. */
struct sync_env {
	struct exchange *exchange;
	struct net *net;	   /* used for unsolicited messages (net_tell) */
	const struct group *world; /* all ranks, in the plan's order if it has one */
	/* The ranks whose gradients a strategy with `only_sums` adds up: one of each host, if GPUs
	 * do so within it. NULL: the world. */
	const struct group *summing;
	const struct plan *plan;   /* the plan of groups; NULL: none was made */
	const struct links *links; /* links of the plan; NULL: unknown */
	const int *host_of;	   /* [world] each rank's host in `links` */
	size_t count;		   /* parameters */
	uint64_t seed;
	float *const *slots; /* [slot_count] blocks of the optimizer state, [count] floats each */
	size_t slot_count;
	/* [count] The slot that a step subtracts from the weights, times the learning rate. NULL:
	 * there is no such slot, or all ranks draw from the same samples. */
	float *velocity;
	double (*rate)(void *arg, size_t step); /* the learning rate; called with loss_arg */
	struct sync *sync;			/* argument of sync_tell and sync_wake */
	const double *share;   /* [world] each rank's initial part of a batch; NULL: equal parts */
	const size_t *samples; /* [world] own samples of each rank; NULL: common ones */
	struct sync_budget budget;
	/* The mean training loss of any weights on this rank's samples of a step, past or to come.
	 * Callable on the training thread, in weights() alone; trains nothing. */
	double (*loss)(void *arg, size_t step, const float *weight);
	void *loss_arg;
};

/* Facts about the ranks that are known before a run. */
struct sync_conditions {
	size_t ranks;
	bool uneven_labels; /* each rank has its own samples, with its own distribution of labels */
};

/* Value of sync_strategy.plain for strategies that average weights. */
#define SYNC_PLAIN_WEIGHTS                                                   \
	"sends uncompressed weights; leave out compress, or use 'choco' or " \
	"'push_sum_compressed', which compress differences"

struct sync_strategy {
	struct entry entry;
	size_t state_size; /* the framework allocates the state zeroed and frees it */
	bool replicated;  /* after every step all ranks have the same weights and optimizer state */
	bool only_sums;	  /* all that it does is to sum gradients, over sync_env.summing */
	bool own_samples; /* a rank's gradient is the mean over its own samples alone */
	bool weighs;	  /* weights ranks by their samples (sync_part) in its averages; for others,
			     which weight them equally, `sync` scales what is averaged */
	bool weighed;	  /* did so in version 1 of the defaults */
	bool differences; /* compresses by exchange_average and exchange_neighbours alone, which
			   * need no residual */
	bool pairs;	  /* compresses only messages to single ranks, not sums */
	const char *plain; /* sends float32 alone, and a compression scheme in a recipe is an error:
			      its message, with the remedy. NULL: compresses */
	bool chosen_by_plan; /* placeholder for a strategy that the plan chooses */
	double margin;	     /* accuracy lost against bsp at equal speed of all ranks, in points */
	/* Asynchronous: each rank takes as many steps as it can. Ranks meet only at cuts
	 * (sync_cut), between two steps of each, for an evaluation, a checkpoint, the end. */
	bool asynchronous;
	/* Optional. Adds a warning why these params do not suit such ranks, and a remedy; nothing
	 * where they do. Shown before a run begins. */
	void (*advise)(const void *params, const struct sync_conditions *conditions,
		       struct buf *out);
	/* Optional: whether sync_env.plan makes a difference with these params. */
	bool (*wants_plan)(const void *params);
	/* Optional. Whether these params require sync_env.links. */
	bool (*wants_links)(const void *params);
	/* Optional. Sets the fields on which a plan depends: `momentum`, `ds_overlap`. */
	void (*foresee)(const void *params, struct plan_env *env);

	int (*init)(void *state, const void *params, const struct sync_env *env, struct error *err);
	/* Optional. During backward, on the communication thread, once per batch of buckets and in
	 * the same order on all ranks. Batches depend on the network, so results must not depend on
	 * them. This rank's gradient is already scaled so that the sum over ranks is that of the
	 * mean loss, unless `own_samples`. */
	int (*gradients)(void *state, size_t step, const struct buckets *batch, struct error *err);
	/* Optional. On the communication thread, from before forward of a step until sync_gradients
	 * returns: the weights that the step begins with, read-only. */
	int (*average)(void *state, size_t step, const float *weight, struct error *err);
	/* Optional. After the optimizer's update, on the training thread: all parameters. */
	int (*weights)(void *state, size_t step, float *weight, struct error *err);
	/*
	 * Optional, for asynchronous strategies. Called before the first step, on the training
	 * thread, after state() was restored from a checkpoint: the initial weights, the same on
	 * all ranks. No rank sends anything before all have returned.
	 */
	int (*begin)(void *state, const float *weight, struct error *err);
	/*
	 * Optional, for asynchronous strategies. Called after weights(), on the training thread,
	 * and again after each sync_wake: 1 once the next step may begin; 0: not yet. May change
	 * the weights. Must not block longer than messages in flight take to arrive.
	 */
	int (*go)(void *state, size_t step, float *weight, struct error *err);
	/*
	 * Optional, for asynchronous strategies. Called at a cut, when all messages have been
	 * served; no rank sends anything before all have returned. Forgets the state of waiting:
	 * go() is called again if it had not returned 1. On the training thread of all ranks, so
	 * that it may be a collective; must not wait otherwise.
	 */
	int (*settle)(void *state, float *weight, struct error *err);
	/* Optional. Called on the training thread for the last step: fills in the fields that have
	 * a meaning for the strategy, except waited_s. */
	void (*report)(void *state, struct drift *drift);
	/* Optional. An unsolicited message of a peer, on the progress thread; must not block. Tags
	 * are as given to sync_tell. */
	void (*serve)(void *state, int peer, uint64_t tag, const void *bytes, size_t length);
	/* Optional. Fills arrays[] (at most STATE_ARRAYS) and returns how many. */
	size_t (*state)(void *state, struct state_array *arrays);
	void (*fini)(void *state); /* optional; also after a failed init */
};

/* Order of the ranks in a ring. */
enum sync_order { SYNC_ORDER_GIVEN, SYNC_ORDER_PLANNED };

/* Options common to all strategies, beside the strategy's own in `sync:`. */
struct sync_params {
	int allreduce; /* enum coll_algorithm */
	int order;     /* enum sync_order */
	size_t bucket_bytes;
};

extern const struct opt sync_options[];

/* Tags from SYNC_TAG_END on are reserved; strategies use those below. */
#define SYNC_TAG_END (UINT64_C(1) << 48)
/* net_tell for strategies, from any thread: counted, so that a cut can wait until the message is
 * served. `peer` is another rank. */
int sync_tell(struct sync *sync, int peer, uint64_t tag, const void *bytes, size_t length,
	      struct error *err);
/* The same for weights and gradients, which count as payload. */
int sync_give(struct sync *sync, int peer, uint64_t tag, const void *bytes, size_t length,
	      struct error *err);
/* Requests another call of go(); for strategies, from any thread. Asynchronous strategies lock
 * their state themselves: serve() runs at the same time as the training thread's calls. */
void sync_wake(struct sync *sync);
/* Called from init by strategies that average in every step: where ranks have their own samples,
 * momentum follows the averages, not this rank alone (runtime/sync/core/velocity.h). */
void sync_follow(const struct sync_env *env);
/* Weight of this rank in a mean over a group that includes it, by samples: n_i / n times the number
 * of members, which is 1 on average. */
double sync_part(const struct sync_env *env, const struct group *group);
/* Scales the movement of x[count] since `from` (NULL: from 0) by that part. */
void sync_weigh(float *x, const float *from, float part, size_t count);
/* Seconds since the last sync_step. */
struct sync_times {
	double comm_s;	  /* the communication thread was busy, or weights() ran */
	double exposed_s; /* the training thread waited for communication */
	double waited_s;  /* part of exposed_s: for other ranks, in sync_go */
	double sums_s;	  /* part of exposed_s: in sync_sum */
};

int sync_new(struct sync **out, const struct part *strategy, const struct sync_params *params,
	     const struct sync_env *env, struct error *err);
/* Before sync_step: sets this rank's part of the step's batch, which replaces env->share. */
void sync_share(struct sync *sync, double share);
/* Starts a step, before forward, with weight[env->count], constant until sync_gradients returns,
 * and a gradient block grad[env->count], scaled as above. */
void sync_step(struct sync *sync, size_t step, const float *weight, float *grad);
/* grad[offset .. offset+count) is final. Called in falling, adjoining order from the block's end
 * to 0, as backward yields them. Does not block. */
void sync_ready(struct sync *sync, size_t offset, size_t count);
/* True if all ranks do each step together, with the same weights and none of them Byzantine, so
 * that layers may sum over ranks. */
bool sync_adds_up(const struct sync_strategy *strategy);
/* True if steps and evaluations neither read nor change the weights. */
bool sync_leaves_weights(const struct sync *sync);
/*
 * An allreduce of x[count] within a step: between sync_step and sync_gradients, on the training
 * thread, in the same order on all ranks. Derivatives are summed with the weights of gradients, and
 * the sum is divided by this rank's own. False: it failed, and sync_gradients returns the error.
 */
bool sync_sum(struct sync *sync, float *x, size_t count, bool derivatives);
/* Waits until the weights are averaged and every bucket is exchanged. */
int sync_gradients(struct sync *sync, struct error *err);
int sync_weights(struct sync *sync, size_t step, float *weight, struct error *err);
/* Waits for the next step of an asynchronous strategy. 1: it may begin; 0: a cut is due first, and
 * sync_go has to be called again after it. Fails once a peer is lost. */
int sync_go(struct sync *sync, float *weight, struct error *err);
struct sync_cut {
	size_t completed; /* steps, counted over all ranks and divided by their number */
	bool evaluate, save, stop;
};
/* A collective. Afterwards no message is in flight. */
int sync_cut(struct sync *sync, float *weight, struct sync_cut *cut, struct error *err);
/* The completed steps of all ranks, as far as this rank knows: for schedules that depend on
 * progress. */
size_t sync_progress(const struct sync *sync);
size_t sync_steps(const struct sync *sync); /* steps of this rank, over all resumes */

/*
 * The trained model, between steps: *mean is the mean of the ranks' weights, weighted by samples
 * where the strategy does so, or `weight` itself where all ranks have the same. A collective; valid
 * until the next one.
 */
int sync_mean(struct sync *sync, const float *weight, const float **mean, struct error *err);
struct sync_times sync_times(const struct sync *sync);
struct drift sync_drift(struct sync *sync); /* drift of the last step */
size_t sync_state(struct sync *sync, struct state_array *arrays);
void sync_free(struct sync *sync); /* may be NULL; call net_abort first if a step may be running */

#endif
