/* The interface of a synchronisation strategy, and the functions of `sync` (sync.h) that a strategy
 * may call. */
#ifndef DSTRAIN_RUNTIME_SYNC_CORE_STRATEGY_H
#define DSTRAIN_RUNTIME_SYNC_CORE_STRATEGY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/config/opt.h"
#include "lib/config/registry.h"
#include "lib/protocol/drift.h"
#include "runtime/coll/coll.h"
#include "runtime/exchange/buckets.h"
#include "runtime/sync/core/arrays.h"
#include "runtime/sync/core/feature.h"

struct aggregation_env;
struct buf;
struct error;
struct exchange;
struct links;
struct method;
struct net;
struct pattern;
struct plan;
struct plan_env;
struct score;
struct settings;
struct sync;

enum sync_stop {
	SYNC_CONTINUE,
	SYNC_STOP, /* requested; the run may be resumed later */
	SYNC_END,  /* as if all steps were completed */
	SYNC_SAVE  /* write a checkpoint and continue; returned once per request */
};

/* The training length and cut intervals of an asynchronous run, in mean steps per rank. */
struct sync_budget {
	size_t first, steps;		     /* steps completed before this run, and at its end */
	size_t eval_every, checkpoint_every; /* 0: only at the end */
	/* Polled on rank 0 for stop and checkpoint requests; may be NULL. */
	enum sync_stop (*stop)(void *arg);
	void *arg;
};

/* A pause of all asynchronous ranks, and its actions. */
struct sync_cut {
	size_t completed; /* mean steps per rank */
	bool evaluate, save, stop;
};

/* A range of the weights that the host is about to access. They may be on a GPU until then. */
struct sync_range {
	size_t offset, count;
	bool slots;  /* also this range of the optimizer state */
	bool writes; /* the host changes the values */
};

/* The last layer of a classifier, logits = W z + b, and the labels that it learns. */
struct sync_head {
	size_t offset; /* of W[classes][features], which any b[classes] follows */
	size_t classes, features;
	bool bias;
	const float *label_counts; /* [classes] in this rank's samples; valid during init */
};

/* Access to all samples of the global batch, for sync_strategy.compute. */
struct sync_batch {
	size_t size; /* samples of a full batch; ranges of a smaller one shrink in proportion */
	size_t most; /* maximum `count` */
	/* Overwrites the gradient with the contribution of `count` samples, from position `first`,
	 * to the gradient of the batch's mean loss. Called with sync_env.loss_arg. */
	int (*gradient)(void *arg, size_t step, size_t first, size_t count, struct score *score,
			struct error *err);
};

/* A strategy's environment. All pointers are borrowed until fini. */
struct sync_env {
	struct exchange *exchange;
	struct net *net;	   /* used for unsolicited messages (net_notify) */
	const struct group *world; /* all ranks, in the plan's order if it has one */
	/* The ranks over which an `only_sums` strategy sums gradients: one per host if GPUs
	 * reduce within hosts. NULL: the world. */
	const struct group *summing;
	const struct plan *plan;   /* NULL: no plan was made */
	const struct links *links; /* the planner's link data; NULL: unknown */
	const int *host_of;	   /* [world] each rank's host in `links` */
	size_t count;		   /* number of parameters */
	uint64_t seed;
	float *const *slots; /* [slot_count] blocks of the optimizer state, [count] floats each */
	size_t slot_count;
	/* [count] The slot that a step multiplies by the learning rate and subtracts from the
	 * weights. NULL if there is none, or if all ranks sample from the same data. */
	float *velocity;
	double (*rate)(void *arg, size_t step); /* the learning rate; called with loss_arg */
	struct sync *sync;			/* argument of sync_send, sync_lock etc. */
	const double *share;   /* [world] each rank's initial fraction of a batch; NULL: equal */
	const size_t *samples; /* [world] size of each rank's shard; NULL: shared data */
	void *method_state;    /* see struct backend */
	struct sync_budget budget;
	struct sync_batch batch;
	struct sync_head head; /* only for a strategy that `uses_head` */
	bool switches;	       /* sync_replace may be called */
	/* [count] The weights, if they are known to be equal on all ranks; valid during init. May
	 * be NULL. */
	const float *common;
	/* Returns the mean training loss of `weight` on this rank's samples for any step,
	 * without training. Call it only from weights(). */
	double (*loss)(void *arg, size_t step, const float *weight);
	/* See sync_borrow; called with loss_arg. NULL: the state is always in host memory. */
	int (*borrow)(void *arg, const struct sync_range *range, struct error *err);
	void *loss_arg;
	/* If the parameters are a part of a model, sums statistics x[count] over all its parts;
	 * otherwise NULL. The ranks with the other parts must make the same calls. */
	int (*sum_parts)(void *arg, float *x, size_t count, struct error *err);
	void *parts_arg;
	void (*warn)(void *arg, const char *text); /* shows a warning to the user; may be NULL */
	void *warn_arg;
};

/* Run conditions that are known before training. */
struct sync_conditions {
	size_t ranks;
	bool uneven_labels; /* the ranks' shards have different label distributions (non-IID) */
	bool momentum;	    /* the optimizer uses momentum, or is part of a script */
	bool adaptive;	    /* the optimizer is known to normalise gradients, as Adam does */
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

/* Memory of the rank that needs most, in copies of the weights. */
struct sync_memory {
	double arrays;	 /* allocated until fini */
	double messages; /* in flight at the peak, and anything else that a run may not need */
};

/* The Gaussian mechanism that a differentially private strategy applies to each rank's updates. */
struct sync_noise {
	size_t period;	 /* a rank sends an update after each multiple of this many steps */
	double distance; /* its sensitivity; see runtime/compress/core/privacy.h */
	double delta;
};

/* Callbacks that run before training, on the strategy's options alone. All are optional. */
struct sync_planning {
	bool any_order; /* the order of the ranks affects only rounding, so a plan may choose it */
	/* Appends a warning and a remedy if the options do not suit these conditions. */
	void (*advise)(const void *params, const struct sync_conditions *conditions,
		       struct buf *out);
	/* Fails if the options contradict each other. */
	int (*check)(const void *params, struct error *err);
	bool (*wants_groups)(const void *params); /* it uses the groups of a hierarchical plan */
	bool (*wants_plan)(const void *params);	  /* the strategy uses sync_env.plan */
	bool (*wants_links)(const void *params);  /* the strategy requires sync_env.links */
	/* Returns the number of slow steps after which a run plans again; 0 or NULL: never. */
	size_t (*replan_steps)(const void *params);
	/* Sets the planner inputs that depend on the options: `momentum`, `ds_overlap` and
	 * `islands`. */
	void (*configure)(const void *params, struct plan_env *env);
	/* Appends what the strategy will derive from the links, if anything. Only `links`,
	 * `host_of`, `count` and the size of `world` are set. */
	void (*describe)(const void *params, const struct sync_env *env, struct buf *out);
	/* Adds the ranks that synchronise, unless all do so in every step or at their own pace.
	 * Also has the ranks of `world`, `plan` and `seed`; `samples` is only NULL or not. */
	void (*pattern)(const void *params, const struct sync_env *env, struct pattern *out);
	/* Adds the keys that the user's keys imply, before they are read. */
	void (*imply)(struct settings *given);
	/* Sets the `mode` and `memory` with which the aggregators of rounds are planned. */
	void (*aggregation)(const void *params, struct aggregation_env *env);
	struct sync_noise (*noise)(const void *params); /* set together with `published` */
};

/*
 * Callbacks of an asynchronous strategy, in which every rank trains at its own pace. All ranks
 * pause together only at a cut (sync_cut): to evaluate, to write a checkpoint, or to stop. The
 * callbacks run on the training thread, under sync_lock.
 */
struct sync_async {
	/* Optional. Receives the initial weights, which are equal on all ranks, after the arrays
	 * have been restored. No rank sends a message until this has returned on all ranks. */
	int (*begin)(void *state, const float *weight, struct error *err);
	/* Returns 1 if the next step may start, or 0 to be called again after the next message.
	 * Called after weights(). May change the weights, but must not block. */
	int (*may_step)(void *state, size_t step, float *weight, struct error *err);
	/* Called on all ranks at a cut, once every message has been served. Cancels any wait; a
	 * pending may_step() is called again afterwards. May run a collective, but must not block
	 * otherwise. No rank sends a message until this has returned on all ranks. */
	int (*settle)(void *state, float *weight, struct error *err);
	bool needs_partners; /* may_step() waits until other ranks have finished a step */
};

struct sync_strategy {
	struct entry entry;
	size_t state_size;		 /* `sync` allocates the state zeroed, and frees it */
	const struct sync_array *arrays; /* may be NULL; saves fewer than STATE_ARRAYS */
	enum sync_payload payload;
	/* Optional. Defaults of the `compress` section: NULL-terminated pairs of key and value,
	 * starting with the scheme. */
	const char *const *compress;
	/* Features that it does not support, in addition to those that the members below rule out
	 * (see runtime/job/conflicts.c), and optionally a remedy that keeps them. */
	uint64_t excludes;
	const char *alternative;
	bool replicated;    /* all ranks have equal weights and optimizer state after every step */
	bool lockstep;	    /* with `async`: each step waits for the previous step of all ranks */
	bool only_sums;	    /* the strategy only sums gradients, over sync_env.summing */
	bool in_slices;	    /* it can run on each slice of a model alone, with the same schedule */
	bool own_samples;   /* a rank's gradient is the mean over its own samples */
	bool weighs;	    /* its averages are weighted by sample count (sync_part); otherwise
			       `sync` scales each rank's update to the same effect */
	bool pools;	    /* on skewed shards, layers normalise over the batches of all ranks */
	bool evaluates;	    /* it calls sync_env.loss */
	bool borrows;	    /* weights() accesses only the ranges that it passes to sync_borrow, and
			       changes none of them if it fails */
	bool changes_slots; /* it accesses sync_env.slots */
	bool uses_head;	    /* it requires sync_env.head */
	bool follows;	    /* separate shards use quasi-global momentum; see velocity.h */
	bool uses_aggregators; /* rounds may go to aggregators, which need float32 updates */
	bool chosen_by_plan;   /* placeholder that the planner replaces with a real strategy */
	/* Optional. Returns the memory that it needs in addition to the vectors in `arrays`. */
	struct sync_memory (*memory)(const void *params, const struct sync_sizes *sizes);
	struct sync_planning planning;
	const struct sync_async *async; /* NULL: all ranks take the same steps */
	const struct method *method;	/* see runtime/job/method.h; NULL: the usual step */
	const void *method_data;	/* distinguishes the strategies that share a method */
	/* The form of this strategy for `compress.target: updates`; NULL: the key has no effect. */
	const struct sync_strategy *with_updates;

	/* Optional. Replaces members of a copy of this struct if the options call for it. */
	void (*specialise)(const void *params, struct sync_strategy *copy);
	/* Optional. Likewise for sync_env.plan, if there is one; called after specialise. */
	void (*follow_plan)(const void *params, const struct plan *plan,
			    struct sync_strategy *copy);
	/* Both are optional. fini is also called after a failed init. */
	int (*init)(void *state, const void *params, const struct sync_env *env, struct error *err);
	void (*fini)(void *state);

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

	/* Optional; replaces the passes, average() and gradients(). Chooses this rank's samples
	 * with sync_env.batch, and leaves the exchanged gradient in `grad`. The ranks' scores add
	 * up to that of the batch. Runs on the training thread. Requires a built-in model, shared
	 * data, and a loss that is a sum over samples. */
	int (*compute)(void *state, size_t step, float *grad, struct score *score,
		       struct error *err);

	/* Optional. Returns the factor on this step's learning rate, after gradients(); with 0, the
	 * optimizer does not run. Requires a built-in model without private layers. */
	double (*lr_factor)(const void *state, size_t step);
	/* Optional. Returns true if no hook reads or changes the weights at the end of this step,
	 * or during the next one, in which average() may then be omitted. */
	bool (*skips)(const void *state, size_t step);
	/* Optional. If the last step replaced the weights of all ranks with one average, returns
	 * the strategy's copy of it, otherwise NULL. See sync_aggregate. */
	float *(*aggregate)(void *state);
	/* Set if a rank's own weights and optimizer state must not leave it. Returns the common
	 * weights that are evaluated and saved instead, or NULL before the first step. */
	const float *(*published)(const void *state);
	/* Optional. Handles an unsolicited message, with the tag that was passed to sync_send. Runs
	 * on the progress thread under sync_lock, and must not block. See also sync_fail. */
	void (*serve)(void *state, int peer, uint64_t tag, const void *bytes, size_t length);
	/* Optional. Fills in the metrics of the last step that apply to this strategy, except
	 * waited_s. Runs on the training thread, under sync_lock. */
	void (*report)(void *state, struct drift *drift);
	/* Optional. Blocks until none of this rank's background exchanges is in flight, without
	 * changing the result of training. Runs on the training thread. */
	int (*drain)(void *state, struct error *err);
};

/* Points the part's entry, which may be NULL, to the strategy as its options specialise it. The
 * part owns that copy, so compare strategies by name rather than by address. Moves the params. */
void sync_resolve(struct part *strategy);
/* Requires sync_resolve. Includes what `sync` allocates for the strategy, but not the residuals of
 * the exchange. */
struct sync_memory sync_memory(const struct part *strategy, const struct sync_sizes *sizes);
bool sync_wants_groups(const struct part *strategy); /* see struct sync_planning */

/* Returns true if all ranks step together with equal weights and trust each other, so that
 * layers may sum across ranks. */
bool sync_adds_up(const struct sync_strategy *strategy);

static inline bool sync_targets_updates(const struct sync_strategy *strategy)
{
	return strategy->with_updates == strategy;
}

static inline bool sync_sends_deltas(const struct sync_strategy *strategy)
{
	return strategy->payload == SYNC_PAYLOAD_GROUP_DELTAS ||
	       strategy->payload == SYNC_PAYLOAD_NEIGHBOUR_DELTAS;
}

/* Order of the ranks in a ring. */
enum sync_order { SYNC_ORDER_GIVEN, SYNC_ORDER_PLANNED, SYNC_ORDER_AUTO };

/* Options in the `sync` section that apply to all strategies. */
struct sync_params {
	int allreduce; /* enum coll_algorithm */
	int order;     /* enum sync_order */
	size_t bucket_bytes;
	bool by_host;
	struct opt_texts only; /* see runtime/job/job_private.h */
};

extern const struct opt sync_options[];

/* Strategies use tags below SYNC_TAG_END; the rest are reserved. */
#define SYNC_TAG_END (UINT64_C(1) << 48)
/* Sends an unsolicited message to another rank, from any thread. The message is counted, so that
 * a cut can wait until it is served. */
int sync_send(struct sync *sync, int peer, uint64_t tag, const void *bytes, size_t length,
	      struct error *err);
/* Like sync_send, for weights and gradients, which are reported as payload traffic. */
int sync_send_payload(struct sync *sync, int peer, uint64_t tag, const void *bytes, size_t length,
		      struct error *err);
/* Guard the state that a strategy shares with its serve(). Not recursive. */
void sync_lock(struct sync *sync);
void sync_unlock(struct sync *sync);
/* Under sync_lock, which it releases while it sleeps. Returns 1 once holds(arg) is true, or 0 after
 * `timeout_s`. Fails if a peer is lost, or after sync_fail. */
int sync_wait(struct sync *sync, bool (*holds)(const void *arg), const void *arg, double timeout_s,
	      struct error *err);
/* Makes sync_wait check its condition, from any thread. */
void sync_wake(struct sync *sync);
/* Records an error, from any thread. The training thread reports the first one, and serve()
 * receives no further messages. */
void sync_fail(struct sync *sync, const struct error *err);
/* Calls sync_fail for an invalid message. `activity` is a phrase such as "averaging weights". */
void sync_reject(struct sync *sync, int peer, const char *activity);
/* Requests another call of may_step() at `time` (clock_now), which replaces any earlier request.
 * Call it from may_step(). */
void sync_wake_at(struct sync *sync, double time);
/* Adds the time of background communication to the step's comm_s. Call it from weights(). */
void sync_overlapped(struct sync *sync, double seconds);
/* Frees a block from malloc after fini, and returns it. Call it from init. */
void *sync_own(const struct sync_env *env, void *block);
/* Declares that gradients() no longer does anything on this rank. Call it from init or weights().
 */
void sync_skip_gradients(const struct sync_env *env);
/* Declares that the weights may stay on a script's GPU, which also `encodes` them; see
 * runtime/exchange/offload.h. Call it from init, on all ranks alike. */
void sync_allow_offload(const struct sync_env *env, bool encodes);
/* Makes a range of the state accessible until the next call or step. Call it on the training
 * thread. */
int sync_borrow(const struct sync_env *env, const struct sync_range *range, struct error *err);
/* Returns n_i: a rank's own samples, or its share of common ones. */
double sync_samples(const struct sync_env *env, int rank);
/* Returns this rank's weight in a sample-weighted mean over its group: n_i / n times the group
 * size, which averages 1. */
double sync_part(const struct sync_env *env, const struct group *group);
/* Scales the change of x[count] since `from` (NULL: zero) by `part`. */
void sync_weigh(float *x, const float *from, float part, size_t count);
/* Returns this rank's latest estimate of the mean steps per rank, for learning rate schedules. */
size_t sync_progress(const struct sync *sync);
size_t sync_steps(const struct sync *sync); /* this rank's steps, including earlier runs */

#endif
