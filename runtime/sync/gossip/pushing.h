/* Push-sum state of a rank: (x, y), where x / y are the weights to train with. Kempe, Dobra and
 * Gehrke, "Gossip-based computation of aggregate information", FOCS 2003. */
#ifndef DSTRAIN_RUNTIME_PUSHING_H
#define DSTRAIN_RUNTIME_PUSHING_H

#include <stddef.h>

#include "runtime/exchange/state_array.h"

/* A zeroed struct is valid and empty. */
struct pushing {
	size_t count;
	float *x;	/* [count] */
	float *scratch; /* [count] */
	float y;	/* 0: pushing_take has not been called yet */
};

struct pushing pushing_new(size_t count);
void pushing_release(struct pushing *pushing);
/* Adds the change of the weights since pushing_unbias to x. The first call sets x to the weights
 * and y to 1. Overwrites `weight` and `scratch`. */
void pushing_take(struct pushing *pushing, float *weight);
/* weight = x / y. */
void pushing_unbias(const struct pushing *pushing, float *weight);
/* Fills two arrays for sync_strategy.state. */
size_t pushing_state(struct pushing *pushing, struct state_array *arrays);

#endif
