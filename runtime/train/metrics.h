/* Metrics of a rank's steps and evaluations, sent to the orchestrator. */
#ifndef DSTRAIN_RUNTIME_TRAIN_METRICS_H
#define DSTRAIN_RUNTIME_TRAIN_METRICS_H

#include <stddef.h>
#include <stdint.h>

#include "lib/protocol/traffic.h"
#include "runtime/model/batch.h"

struct best;
struct net;
struct outbox;
struct sync;
struct backend_test;

struct metrics {
	struct outbox *outbox; /* borrowed, as all below */
	struct net *net;
	struct sync *sync;
	const struct exchange *exchange;
	unsigned rank;
	double loss_scale; /* factor from the training loss to the reported one */
	double begun, lap; /* clock_now at the start of the step, and at the last lap */
	double data_s, compute_s;
	uint64_t start; /* payload sent before the first step, which counts as control traffic */
	struct traffic before; /* at the previous record */
};

void metrics_start(struct metrics *metrics); /* called before the first step */
void metrics_begin(struct metrics *metrics);
void metrics_data(
	struct metrics *metrics); /* attributes the time since the last lap to data loading */
void metrics_compute(struct metrics *metrics); /* ... to the model and the optimizer */
void metrics_other(struct metrics *metrics);   /* ... to waiting, which is counted elsewhere */
/* `step`: number of completed steps, from 1. */
void metrics_step(struct metrics *metrics, size_t step, const struct score *score, double lr,
		  double gradient_norm);
/* `slice`: this rank's part of the test data; `own`: of this rank's weights on all of it, or
 * NULL; `best`: of all evaluations, this one included. */
void metrics_eval(struct metrics *metrics, size_t step, const struct backend_test *slice,
		  const struct score *own, const struct best *best);

#endif
