/* Synchronised batch norm: statistics across all ranks, on any device. */
#ifndef DSTRAIN_RUNTIME_MODEL_LAYERS_BATCH_NORM_H
#define DSTRAIN_RUNTIME_MODEL_LAYERS_BATCH_NORM_H

#include <stdbool.h>
#include <stddef.h>

struct layer_call;

struct batch_moments {
	size_t channels;
	double *mean, *variance; /* [channels] local on input, global on output */
	float *message;		 /* [channels][2], overwritten */
};

/*
 * Merges the moments of all ranks by summing them relative to a common centre. The sums lose
 * precision if the centre is far from the mean. In that case every rank moves the centre to the
 * mean and returns false, and the caller must retry with its local moments.
 */
bool batch_norm_merge(const struct layer_call *call, const struct batch_moments *moments,
		      double *centre);

#endif
