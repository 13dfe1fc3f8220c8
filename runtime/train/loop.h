/* The training loop of one rank. */
#ifndef DSTRAIN_RUNTIME_TRAIN_LOOP_H
#define DSTRAIN_RUNTIME_TRAIN_LOOP_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/checkpoint/checkpoint.h"
#include "runtime/checkpoint/checkpoint_sender.h"
#include "runtime/coll/coll.h"
#include "runtime/infer/evaluate.h"
#include "runtime/job/fault.h"
#include "runtime/job/job.h"
#include "runtime/train/early_stop.h"
#include "runtime/train/metrics.h"

struct activity;
struct checkpoint_memory;
struct error;
struct gate;
struct state_lock;
struct sync;
struct backend;

/* State for the next view of the run, with other ranks, and from the last one. Initialise the first
 * members. */
struct loop_keeping {
	struct state_lock *lock; /* NULL: no view follows */
	bool inherits;		 /* the first step was done in another view ... */
	bool evaluated, saved;	 /* ... and this after it, where it was due */

	bool outside;	  /* other threads can read the state while this one computes */
	size_t completed; /* steps of this state */
	bool common;	  /* as of struct checkpoint_memory */
	const float *weight;
	float *copy; /* weights before the average in which a peer may be lost; NULL: not needed */
};

/* Parts of the training loop. All pointers are borrowed. */
struct loop {
	struct backend *backend;
	struct sync *sync;
	struct net *net;
	struct group world;
	struct checkpoint_parts parts;
	struct checkpoint_sender sender; /* may send until checkpoint_sender_end */
	struct gate *gate;
	struct activity *activity;
	struct metrics metrics;
	struct fault fault;
	size_t first_step, steps;
	size_t eval_every, checkpoint_every; /* steps; 0: only at the end */
	enum eval_ranks eval_ranks;
	struct early_stop early;
	struct loop_keeping keeping;
};

/* Trains from first_step to `steps`, or to where the gate stops it; evaluates and writes
 * checkpoints on the way and at the end. *completed: steps done. */
int loop_run(struct loop *loop, size_t *completed, struct error *err);
/* The same for asynchronous strategies: sync_budget sets the length of training and its cuts. */
int loop_run_paced(struct loop *loop, size_t *completed, struct error *err);

/* Prepares for loop_write; before loop_run. */
void loop_keep(struct loop *loop);
/* Writes the state after the last completed step. While no other thread uses the loop. */
int loop_write(struct loop *loop, struct checkpoint_memory *memory, struct error *err);

/* As sync_env.rate and sync_env.loss, with the loop as argument. */
double loop_rate(void *arg, size_t step);
double loop_loss(void *arg, size_t step, const float *weight);

#endif
