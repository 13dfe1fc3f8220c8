/* The state of `sync`, shared by sync.c, sync_async.c and weigh.c. */
#ifndef DSTRAIN_RUNTIME_SYNC_CORE_SYNC_INTERNAL_H
#define DSTRAIN_RUNTIME_SYNC_CORE_SYNC_INTERNAL_H

#include <pthread.h>

#include "lib/base/error.h"
#include "runtime/sync/core/strategy.h"
#include "runtime/sync/core/sync_times.h"

struct sync {
	const struct sync_strategy *strategy; /* points to `specialised` */
	struct sync_strategy specialised;
	void *state;
	struct sync_arrays arrays;
	struct net *net;
	const struct group *world;
	size_t count, bucket;	   /* floats */
	float *mean;		   /* mean of the weights; NULL: all ranks have the same */
	float *scratch;		   /* takes the place of `mean`; may be NULL */
	bool has_mean;		   /* sync_mean has filled `mean` */
	double part;		   /* sync_part of the world */
	struct sync_env env;	   /* for parts that are known only after sync_new */
	float *before;		   /* [count] the step's weights; NULL: the update is not scaled */
	struct velocity *velocity; /* NULL: momentum is left to the optimizer */
	struct background *background; /* the communication thread; NULL: no hook needs it */
	_Atomic bool stop;	       /* it skips its remaining jobs */
	size_t replace_at;	       /* see sync_expect_replace; 0: never */
	bool offloads, encodes;	       /* see sync_allow_offload */

	struct pace *pace;	    /* NULL unless ranks are asynchronous */
	pthread_mutex_t state_lock; /* see sync_lock; taken before `lock` */
	pthread_cond_t woken;	    /* see sync_wait */

	/* Used by the training thread alone. */
	size_t final; /* grad[final .. count) is final */
	size_t batch; /* minimum floats of a batch */
	float scale;  /* factor on gradients */
	bool begun;   /* the strategy has seen the initial weights */
	double waited_s;
	/* Checkpoint record: steps of this rank, over all resumes; 1 while may_step() has yet to
	 * return 1. */
	float clock[2];

	/* A job is the average or a batch. Its inputs do not change while it is queued. */
	size_t jobs;
	const float *weight; /* waiting to be averaged; NULL: none */
	float *grad;
	size_t step;
	double loss_scale;	   /* 0: the strategy receives the gradient as it is */
	size_t *bounds;		   /* bucket i is grad[bounds[i + 1] .. bounds[i]) */
	size_t *firsts;		   /* batch k has the buckets firsts[k] .. firsts[k + 1] - 1 */
	size_t cut;		   /* number of buckets */
	size_t batches, exchanged; /* numbers of batches */

	pthread_mutex_t lock; /* guards all below */
	bool failed;
	struct error problem;	 /* the first error, if failed */
	struct sync_times times; /* needs the lock only while jobs are queued */
};

void sync_weigh_steps(struct sync *sync, const struct sync_env *env); /* once, at the start */
/* Fails with the first error that was recorded. */
int sync_check(struct sync *sync, struct error *err);
/* The net's handler of unsolicited messages; `arg` is the sync. */
void sync_deliver(void *arg, int peer, uint64_t tag, const void *bytes, size_t length);

#endif
