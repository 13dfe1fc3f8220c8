/* Predicts a job's step time as a function of its number of ranks, for a fixed global batch. Pure.
 */
#ifndef DSTRAIN_LIB_PLAN_PLAN_SCALING_H
#define DSTRAIN_LIB_PLAN_PLAN_SCALING_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct links;

struct plan_scaling {
	const struct links *links;
	const int *host_of; /* [ranks]; n ranks are the first n */
	size_t ranks;	    /* total slots of the hosts, at least 1 */
	double bytes;	    /* size of the parameters */
	double compute_s;   /* per step, on a single rank */
	bool allreduce;	    /* consider only bsp plans */
};

/* Returns [most + 1] step times in seconds; [0] is unused. Plans each count up to 8 ranks and each
 * power of two up to 64, and interpolates between them. Assumes no gain above that. Returns NULL on
 * error. Caller frees. */
double *plan_scaling_build(const struct plan_scaling *scaling, size_t most, struct error *err);

#endif
