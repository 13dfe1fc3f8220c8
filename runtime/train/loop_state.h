/* The state of a rank's training loop, which the parts of a step share. */
#ifndef DSTRAIN_RUNTIME_TRAIN_LOOP_STATE_H
#define DSTRAIN_RUNTIME_TRAIN_LOOP_STATE_H

#include <stddef.h>

#include "runtime/checkpoint/checkpoint.h"
#include "runtime/checkpoint/checkpoint_sender.h"
#include "runtime/coll/coll.h"
#include "runtime/infer/evaluate.h"
#include "runtime/job/fault.h"
#include "runtime/job/job.h"
#include "runtime/train/early_stop.h"
#include "runtime/train/metrics.h"
#include "runtime/train/recovery.h"

struct activity;
struct gate;
struct sketcher;
struct sync;
struct backend;

/* Callbacks that may replace the strategy and the shares of the batch. Zeroed: they never change.
 */
struct loop_hooks {
	int (*start)(void *arg, struct error *err); /* collective, once the weights are set */
	int (*step)(void *arg, size_t completed, struct error *err); /* after each step's metrics */
	/* Collective. A script sums its gradients by itself from now on; should it use 8 bits? */
	int (*end)(void *arg, size_t completed, const char *why, bool *quantises,
		   struct error *err);
	void *arg;
};

/* Components of the training loop. All pointers are borrowed. */
struct loop {
	struct backend *backend;
	struct sync *sync;
	struct loop_hooks hooks;
	struct sketcher *sketcher; /* NULL: the step factor is not measured */
	struct net *net;	   /* the ranks that hold the same part of the model */
	struct group world;
	struct net *all; /* all ranks; `net` itself unless the model is divided */
	struct group everyone;
	struct checkpoint_parts parts;
	struct checkpoint_sender sender; /* may be sending until checkpoint_sender_end */
	struct gate *gate;
	struct activity *activity;
	struct metrics metrics;
	struct fault fault;
	size_t first_step, steps;
	size_t eval_every, checkpoint_every; /* steps; 0: only at the end */
	size_t saved_step;		     /* step of the latest checkpoint */
	size_t met_step;		     /* step of the latest backend_ops.meet */
	size_t finished;		     /* steps when a rank finished early; 0: none has */
	double averaged_s;		     /* for the last evaluation; a hook may reset it */
	bool evaluates_first;		     /* before the first step */
	enum eval_ranks eval_ranks;
	struct early_stop early;
	struct recovery recovery;
};

#endif
