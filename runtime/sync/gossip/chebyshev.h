/*
 * Gossip with Chebyshev acceleration. Scaman et al., "Optimal algorithms for smooth and strongly
 * convex distributed optimization in networks", ICML 2017. W = I - P is the Laplacian of the
 * Metropolis weights, with non-zero eigenvalues from `low` to `high`. K rounds of messages apply
 *
 *	G = I - T_K((high + low - 2 W) / (high - low)) / T_K((high + low) / (high - low))
 *
 * where T_K is the Chebyshev polynomial. G has the null space of W, and its other eigenvalues are
 * close to 1 on any graph if K is about sqrt(high / low).
 */
#ifndef DSTRAIN_RUNTIME_SYNC_GOSSIP_CHEBYSHEV_H
#define DSTRAIN_RUNTIME_SYNC_GOSSIP_CHEBYSHEV_H

#include <stddef.h>

#include "runtime/sync/gossip/mixing.h"

struct error;
struct graph;
struct sync_env;

/* The strategy owns the arrays, as with sync_own. */
struct chebyshev {
	struct mixing mixing;
	double low, high;
	size_t rounds; /* K */
	double norm;   /* upper bound on the eigenvalues of G */
	float *work;   /* [3][parameters] */
};

/* With 0 `rounds`, K is sqrt(high / low), rounded down. The graph must be connected. */
struct chebyshev chebyshev_new(const struct graph *graph, size_t rounds,
			       const struct sync_env *env);
/* Replaces x[env->count] with this rank's row of G X. Waits only for the neighbours. */
int chebyshev_apply(struct chebyshev *gossip, const struct sync_env *env, size_t step, float *x,
		    struct error *err);

#endif
