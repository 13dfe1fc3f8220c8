/*
 * Compressed gossip. Each rank tracks its neighbours' estimate of its weights, and sends
 * compressed corrections (Koloskova, Stich and Jaggi, "Decentralized stochastic optimization and
 * gossip algorithms with compressed communication", ICML 2019). With weights x_i, estimate
 * xhat_i and mixing weights P:
 *
 *	q_i   = Q(x_i - xhat_i), sent to the neighbours
 *	xhat_j += q_j		for each neighbour and the rank itself
 *
 * A rank stores only the weighted sum of the estimates, s_i = sum_j P_ij xhat_j. The first
 * message and occasional later messages are uncompressed, which limits the rounding error of
 * s_i.
 */
#ifndef DSTRAIN_RUNTIME_SYNC_GOSSIP_ESTIMATE_H
#define DSTRAIN_RUNTIME_SYNC_GOSSIP_ESTIMATE_H

#include "runtime/sync/core/strategy.h"
#include "runtime/sync/gossip/mixing.h"

/*
 * The consensus step size of compressed gossip. It is lower if compression is lossier or the
 * ranks diverge, and is always equal on all ranks. The first lossy messages determine the
 * initial value. A rank that later finds it too large sets a flag, which reaches all n ranks by
 * gossip within n steps.
 */
struct gamma {
	size_t window; /* steps between changes; 0: the value is fixed */
	/* Stored in checkpoints as an array of floats. */
	struct gamma_state {
		float value;
		float begun;   /* 1: lossy messages have been sent */
		float flagged; /* 1: a rank found the value too large in the previous window */
		/* Squared weight change from mixing and from the optimizer in this window, and
		 * from mixing in the previous window. */
		float mixed, stepped, before;
	} state;
};

/* Option row for a strategy whose struct params has a double as `field`. */
/* clang-format off */
#define GAMMA_OPTION(params, field) \
	{ "gamma", OPT_REAL, offsetof(struct params, field), "0", \
	  "consensus step size; 0: adapt it during training", .min = 0, .max = 1 }
/* clang-format on */

/* Call after a step in which state.flagged was exchanged and replaced with the neighbours'
 * weighted sum. Takes the squared weight change from mixing and from the optimizer. */
void gamma_step(struct gamma *gamma, size_t step, double mixed, double stepped);

struct gossip_estimate {
	struct sync_env env;
	struct mixing mixing;
	struct gamma gamma;
	float *own_copy;      /* [env.count], xhat_i */
	float *neighbour_sum; /* [env.count], s_i */
	float *change;	      /* [env.count], scratch */
	double consensus;     /* set by the strategy, for the report */
};

extern const struct sync_array estimate_arrays[];

/* gamma: a fixed value; 0: adaptive. */
void estimate_init(struct gossip_estimate *estimate, const struct sync_env *env,
		   struct mixing mixing, double gamma);
/* Reports for a state that begins with a struct gossip_estimate. */
void estimate_report(void *state, struct drift *out);
/* Exchanges corrections, blocking until all neighbours have sent theirs. Unless `mass` is NULL,
 * sends *mass too and replaces it with the weighted sum. `first`: no estimate exists yet. */
int estimate_exchange(struct gossip_estimate *estimate, size_t step, const float *x, bool first,
		      float *mass, struct error *err);
/* Computes x += gamma (s - xhat). Returns the squared norm of s - xhat. */
double estimate_mix(struct gossip_estimate *estimate, float *x);
/* Computes change = a - b. Returns its squared norm. */
double estimate_subtract(struct gossip_estimate *estimate, const float *a, const float *b);

#endif
