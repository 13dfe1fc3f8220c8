/* Push-sum state of a rank: (x, y), where x / y are the weights to train with. Kempe, Dobra and
 * Gehrke, "Gossip-based computation of aggregate information", FOCS 2003. */
#ifndef DSTRAIN_RUNTIME_PUSHING_H
#define DSTRAIN_RUNTIME_PUSHING_H

#include <stddef.h>

#include "runtime/sync/core/arrays.h"

struct pushing {
	size_t count;	/* set by the strategy's init */
	float *x;	/* [count] */
	float *scratch; /* [count] */
	float y;	/* 0: pushing_take has not been called yet */
};

extern const struct sync_array pushing_arrays[];

/* Adds the change of the weights since pushing_unbias to x. The first call sets x to the weights
 * and y to 1. Overwrites `weight` and `scratch`. */
void pushing_take(struct pushing *pushing, float *weight);
/* weight = x / y. */
void pushing_unbias(const struct pushing *pushing, float *weight);

#endif
