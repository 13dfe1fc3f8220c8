/* Compares the evaluations of a run: all ranks learn whether one is the best so far, and whether
 * training ends early. */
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
struct backend;

struct early_stop {
	struct best best;
	size_t patience;
	double loss_scale, label_variance; /* as of the backend */
	bool better, ends;		   /* verdict on the last evaluation */
	bool fresh;			   /* no checkpoint has recorded it yet */
};

/* `before`: of the checkpoint to resume from. Fails if the data have no such figure. */
int early_stop_new(struct early_stop *out, const struct job_params *params,
		   const struct best *before, const struct backend *backend, struct error *err);
/* A collective, after each rank has scored its part of the test data. Nothing if evaluations are
 * not compared. */
int early_stop_judge(struct early_stop *stop, struct net *net, const struct group *world,
		     const struct score *own, size_t step, struct error *err);

#endif
