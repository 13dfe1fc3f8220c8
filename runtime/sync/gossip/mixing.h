/* A rank's edges and mixing weights. */
#ifndef DSTRAIN_RUNTIME_MIXING_H
#define DSTRAIN_RUNTIME_MIXING_H

#include <stddef.h>

#include "runtime/exchange/exchange.h"

struct graph;
struct sync_env;

/* The strategy owns the arrays, as with sync_own. */
struct mixing {
	struct exchange_edges edges;
	int sources; /* in-neighbours */
};

/* Undirected gossip. The weights of the rank and its neighbours sum to 1, up to rounding. */
struct mixing mixing_metropolis(const struct graph *graph, const struct sync_env *env);
/* Push-sum. Each rank splits its mass equally between itself and its out-neighbours. */
struct mixing mixing_push(const struct graph *graph, const struct sync_env *env);

/* Returns |x - mix| / |mix| in the L2 norm. Overwrites x. */
double mixing_distance(float *x, const float *mix, size_t count);

#endif
