/* The training loop of one rank. */
#ifndef DSTRAIN_RUNTIME_TRAIN_LOOP_H
#define DSTRAIN_RUNTIME_TRAIN_LOOP_H

#include <stddef.h>

#include "runtime/train/loop_state.h"

struct error;
struct sync_range;

/* Trains from first_step to `steps`, or until the gate or early stopping ends the run, with
 * evaluations and checkpoints. Sets *completed to the number of completed steps. */
int loop_run(struct loop *loop, size_t *completed, struct error *err);
/* Like loop_run, for asynchronous strategies. sync_budget sets the length of training and the
 * cuts. */
int loop_run_async(struct loop *loop, size_t *completed, struct error *err);
/* Waits until no rank needs data from this one, then passes the trained model to the backend. */
int loop_end(struct loop *loop, size_t completed, struct error *err);

/* Takes one step. `progress` is the position in the learning rate schedule. */
int train_step(struct loop *loop, size_t index, size_t progress, struct error *err);

/* Callbacks for sync_env.rate, sync_env.loss and sync_env.borrow; `arg` is the loop. */
double loop_rate(void *arg, size_t step);
double loop_loss(void *arg, size_t step, const float *weight);
int loop_borrow(void *arg, const struct sync_range *range, struct error *err);

#endif
