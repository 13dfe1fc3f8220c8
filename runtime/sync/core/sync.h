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
	SYNC_CONTINUE,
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
	struct sync *sync;			/* argument of sync_send and sync_wake */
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

/* The data that a strategy sends, which determines how it can be compressed. */
enum sync_payload {
	SYNC_PAYLOAD_SUMS,    /* vectors summed over a group: any compressor, with error feedback */
	SYNC_PAYLOAD_UPDATES, /* weight updates for single ranks: no low-rank factors */
	/* Differences from a shared reference. They need no error feedback, because the next
	 * difference includes the compression error. */
	SYNC_PAYLOAD_GROUP_DELTAS,     /* summed over a group (exchange_average) */
	SYNC_PAYLOAD_NEIGHBOUR_DELTAS, /* for single ranks (exchange_neighbours): no factors */
	/* Always float32. A compressor in the recipe is an error. */
	SYNC_PAYLOAD_RAW_WEIGHTS,
	SYNC_PAYLOAD_RAW_GRADIENTS
};

/* Callbacks that run before training, on the strategy's options alone. All are optional. */
struct sync_planning {
	/* Appends a warning and a remedy if the options do not suit these conditions. */
	void (*advise)(const void *params, const struct sync_conditions *conditions,
		       struct buf *out);
	bool (*wants_plan)(const void *params);	 /* the strategy uses sync_env.plan */
	bool (*wants_links)(const void *params); /* the strategy requires sync_env.links */
	/* Sets the planner inputs that depend on the options: `momentum` and `ds_overlap`. */
	void (*configure)(const void *params, struct plan_env *env);
};

/*
 * Callbacks of an asynchronous strategy, in which every rank trains at its own pace. All ranks
 * pause together only at a cut (sync_cut): to evaluate, to write a checkpoint, or to stop. The
 * callbacks run on the training thread.
 */
struct sync_async {
	/* Optional. Receives the initial weights, which are equal on all ranks, after state() has
	 * been restored. No rank sends a message until this has returned on all ranks. */
	int (*begin)(void *state, const float *weight, struct error *err);
	/* Returns 1 if the next step may start, or 0 to be called again after sync_wake. Called
	 * after weights(). May change the weights, and may block only for messages in flight. */
	int (*may_step)(void *state, size_t step, float *weight, struct error *err);
	/* Called on all ranks at a cut, once every message has been served. Cancels any wait; a
	 * pending may_step() is called again afterwards. May run a collective, but must not block
	 * otherwise. No rank sends a message until this has returned on all ranks. */
	int (*settle)(void *state, float *weight, struct error *err);
};

struct sync_strategy {
	struct entry entry;
	size_t state_size; /* `sync` allocates the state zeroed, and frees it */
	enum sync_payload payload;
	bool replicated;     /* all ranks have equal weights and optimizer state after every step */
	bool only_sums;	     /* the strategy only sums gradients, over sync_env.summing */
	bool own_samples;    /* a rank's gradient is the mean over its own samples */
	bool weighs;	     /* its averages are weighted by sample count (sync_part); otherwise
				`sync` scales each rank's update to the same effect */
	bool chosen_by_plan; /* placeholder that the planner replaces with a real strategy */
	struct sync_planning planning;
	const struct sync_async *async; /* NULL: all ranks take the same steps */

	int (*init)(void *state, const void *params, const struct sync_env *env, struct error *err);
	void (*fini)(void *state); /* optional; also called after a failed init */

	/* The three hooks of a step, in order. All are optional. */

	/* Receives the step's initial weights, read-only. Runs on the communication thread, from
	 * before the forward pass until sync_gradients returns. */
	int (*average)(void *state, size_t step, const float *weight, struct error *err);
	/* Receives each batch of buckets during the backward pass, on the communication thread, in
	 * the same order on all ranks. Batch boundaries depend on the network and must not affect
	 * the result. Unless `own_samples` is set, the gradients are scaled so that their sum over
	 * ranks is the gradient of the mean loss. */
	int (*gradients)(void *state, size_t step, const struct buckets *batch, struct error *err);
	/* Receives all weights after the optimizer's update, on the training thread. */
	int (*weights)(void *state, size_t step, float *weight, struct error *err);

	/* Optional. Handles an unsolicited message, with the tag that was passed to sync_send. Runs
	 * on the progress thread and must not block. */
	void (*serve)(void *state, int peer, uint64_t tag, const void *bytes, size_t length);
	/* Optional. Fills in the metrics of the last step that apply to this strategy, except
	 * waited_s. Runs on the training thread. */
	void (*report)(void *state, struct drift *drift);
	/* Optional. Lists the arrays to checkpoint, at most STATE_ARRAYS; returns their number. */
	size_t (*state)(void *state, struct state_array *arrays);
};

static inline bool sync_sends_deltas(const struct sync_strategy *strategy)
{
	return strategy->payload == SYNC_PAYLOAD_GROUP_DELTAS ||
	       strategy->payload == SYNC_PAYLOAD_NEIGHBOUR_DELTAS;
}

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
int sync_send(struct sync *sync, int peer, uint64_t tag, const void *bytes, size_t length,
	      struct error *err);
/* The same for weights and gradients, which count as payload. */
int sync_send_payload(struct sync *sync, int peer, uint64_t tag, const void *bytes, size_t length,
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
	double waited_s;  /* part of exposed_s: for other ranks, in sync_await_step */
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
 * sync_await_step has to be called again after it. Fails once a peer is lost. */
int sync_await_step(struct sync *sync, float *weight, struct error *err);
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
