/* Synchronised batch norm: statistics over the samples of all ranks, on any device. */
#ifndef DSTRAIN_RUNTIME_MODEL_LAYERS_BATCH_NORM_H
#define DSTRAIN_RUNTIME_MODEL_LAYERS_BATCH_NORM_H

#include <stdbool.h>
#include <stddef.h>

struct layer_call;

struct batch_moments {
	size_t channels;
	double *mean, *variance; /* [channels] of this rank's samples, then of all ranks' */
	float *message;		 /* [channels][2], overwritten */
};

/*
 * Merges the moments of all ranks. Relative to a common centre they are sums, which lose precision
 * if the centre is far from the mean: then the centre moves there, and the result is false, on all
 * ranks alike. Call it again then, with the moments of this rank's samples.
 */
bool batch_norm_merge(const struct layer_call *call, const struct batch_moments *moments,
		      double *centre);

#endif
