/* Early stopping. All ranks agree on whether an evaluation is the best so far, and on whether to
 * stop. */
#ifndef DSTRAIN_RUNTIME_TRAIN_EARLY_STOP_H
#define DSTRAIN_RUNTIME_TRAIN_EARLY_STOP_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/checkpoint/best.h"

struct error;
struct group;
struct job_params;
struct net;
struct score;
struct backend_report;

struct early_stop {
	struct best best;
	size_t patience;
	double loss_scale, label_variance; /* copied from the backend */
	bool better, ends;		   /* the last evaluation was the best; it ends training */
	bool fresh;			   /* no checkpoint includes the last evaluation yet */
};

/* `before` is the best result in the checkpoint being resumed. Fails if the chosen metric is
 * undefined for the data. */
int early_stop_new(struct early_stop *out, const struct job_params *params,
		   const struct best *before, const struct backend_report *report,
		   struct error *err);
/* Collective. Call it after each rank has scored its slice of the test data. Does nothing unless
 * checkpoint.best is set. */
int early_stop_judge(struct early_stop *stop, struct net *net, const struct group *world,
		     const struct score *own, size_t step, struct error *err);

#endif
