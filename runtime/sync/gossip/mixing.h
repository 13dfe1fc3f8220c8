/* A rank's edges and mixing weights. */
#ifndef DSTRAIN_RUNTIME_MIXING_H
#define DSTRAIN_RUNTIME_MIXING_H

#include <stddef.h>

#include "runtime/exchange/exchange.h"

struct graph;

/* A zeroed struct is valid. */
struct mixing {
	struct exchange_edges edges;
	int sources; /* in-neighbours */
	bool *to;    /* `to` and `weight` own the arrays of `edges` */
	float *weight;
};

/* Undirected gossip. The weights of the rank and its neighbours sum to 1, up to rounding. */
struct mixing mixing_metropolis(const struct graph *graph, int index);
/* Push-sum. Each rank splits its mass equally between itself and its out-neighbours. */
struct mixing mixing_push(const struct graph *graph, int index);
void mixing_release(struct mixing *mixing);

/* Returns |x - mix| / |mix| in the L2 norm. Overwrites x. */
double mixing_distance(float *x, const float *mix, size_t count);

#endif
