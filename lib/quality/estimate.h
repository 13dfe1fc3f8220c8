/* Estimates the step factor from the ranks' sketches: the steps that a run needs for a given loss,
 * relative to bsp without compression. */
#ifndef DSTRAIN_LIB_QUALITY_ESTIMATE_H
#define DSTRAIN_LIB_QUALITY_ESTIMATE_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/quality/sketch.h"

/* The reasons for extra steps. */
enum estimate_cause {
	ESTIMATE_ADAPTIVE, /* each optimizer normalises by its own, noisier gradients */
	ESTIMATE_SKEW,	   /* the ranks' gradients differ persistently */
	ESTIMATE_DRIFT,	   /* gradients are computed at different or stale weights */
	ESTIMATE_COMPRESSION,
	ESTIMATE_CAUSES
};

/* Sums of squares over recent sketches, with exponential decay. Zeroed is valid. */
struct estimate {
	double square[SKETCH_VECTORS];	 /* of the mean over the ranks */
	double variance[SKETCH_VECTORS]; /* over the ranks */
	double product;			 /* of the means of SKETCH_WANTED and SKETCH_APPLIED */
	double staleness;		 /* running mean */
	unsigned flags;			 /* of the last sketch */
	size_t steps;			 /* that were added */
};

/* The sketches of one step. */
struct estimate_step {
	const struct sketch *first;
	size_t stride, ranks; /* the sketches are `stride` bytes apart */
	double staleness;     /* of the updates; NAN: none */
};

/* Ignores vectors that are not finite. Starts again if the strategy does. */
void estimate_add(struct estimate *estimate, const struct estimate_step *step);
/* Returns the factor of the recent steps, at least 1, or NAN if they are too few. Sets *cause to
 * the largest, unless it is NULL. */
double estimate_factor(const struct estimate *estimate, enum estimate_cause *cause);

#endif
