/* Sends a rank's step and evaluation metrics to the orchestrator. */
#ifndef DSTRAIN_RUNTIME_TRAIN_METRICS_H
#define DSTRAIN_RUNTIME_TRAIN_METRICS_H

#include <stddef.h>
#include <stdint.h>

#include "lib/protocol/control.h"
#include "lib/protocol/traffic.h"
#include "runtime/model/batch.h"

struct best;
struct net;
struct outbox;
struct sync;
struct backend_test;

struct metrics {
	struct outbox *outbox; /* borrowed, like the pointers below */
	struct net *net;
	struct sync *sync;
	const struct exchange *exchange;
	unsigned rank;
	double loss_scale; /* converts the training loss to the reported loss */
	double begun, lap; /* clock_now at the start of the step, and at the last lap */
	double data_s, compute_s;
	/* Communication outside `sync` in this step, and the part of compute_s spent waiting for
	 * it. */
	double other_comm_s, other_exposed_s;
	uint64_t start;	      /* payload bytes of the start and of measurements; counted as control
				 traffic */
	struct sketch sketch; /* of this step */
	double ended;	      /* time at which the last step ended */
	struct control_step last; /* record of the last step */
	struct traffic before;	  /* totals at the previous record */
};

void metrics_start(struct metrics *metrics); /* called before the first step */
void metrics_begin(struct metrics *metrics);
void metrics_data(
	struct metrics *metrics); /* charges the time since the last lap to data loading */
void metrics_compute(struct metrics *metrics); /* charges it to the model and the optimizer */
void metrics_other(struct metrics *metrics);   /* discards it; `sync` measures waiting time */
/* `step` is the number of completed steps, starting at 1. */
void metrics_step(struct metrics *metrics, size_t step, const struct score *score, double lr,
		  double gradient_norm);
/* `slice` is this rank's slice of the test data. `own` is the score of this rank's own weights
 * on all test data, or NULL. `best` is the best evaluation so far, including this one. */
void metrics_eval(struct metrics *metrics, size_t step, const struct backend_test *slice,
		  const struct score *own, const struct best *best);

#endif
