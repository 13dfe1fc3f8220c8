/*
 * Compressed gossip: each rank keeps a copy of the vector that its neighbours know of it, and sends
 * them compressed differences (Koloskova, Stich and Jaggi, "Decentralized stochastic optimization
 * and gossip algorithms with compressed communication", ICML 2019). With x_i, its copy xhat_i at
 * the neighbours, and mixing weights P:
 *
 *	q_i   = Q(x_i - xhat_i), sent to the neighbours
 *	xhat_j += q_j		for them and itself
 *
 * A rank stores only the weighted sum of its neighbours' copies, s_i = sum_j P_ij xhat_j. The first
 * message is uncompressed, and so is one from time to time, which limits the rounding error of s_i.
 */
#ifndef DSTRAIN_RUNTIME_SYNC_GOSSIP_ESTIMATE_H
#define DSTRAIN_RUNTIME_SYNC_GOSSIP_ESTIMATE_H

#include "runtime/sync/core/sync.h"
#include "runtime/sync/gossip/gamma.h"
#include "runtime/sync/gossip/mixing.h"

struct estimate {
	struct sync_env env;
	struct mixing mixing;
	struct gamma gamma;
	float *own_copy;      /* [env.count], xhat_i */
	float *neighbour_sum; /* [env.count], s_i */
	float *change;	      /* [env.count], scratch */
};

/* Takes ownership of `mixing`. gamma: a fixed value; 0: adaptive. */
struct estimate estimate_new(const struct sync_env *env, struct mixing mixing, double gamma);
void estimate_release(struct estimate *estimate);
/* Blocks until all neighbours have sent theirs, too. *mass is sent along, and becomes the weighted
 * sum of the neighbours'; NULL: none. first: the neighbours have no copy yet. */
int estimate_exchange(struct estimate *estimate, size_t step, const float *x, bool first,
		      float *mass, struct error *err);
/* x += gamma (s - xhat). Returns the square of s - xhat. */
double estimate_mix(struct estimate *estimate, float *x);
/* change = a - b; returns its square. */
double estimate_subtract(struct estimate *estimate, const float *a, const float *b);
/* Fills three arrays, as sync_strategy.state. */
size_t estimate_state(struct estimate *estimate, struct state_array *arrays);

#endif
