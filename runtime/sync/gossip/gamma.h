/*
 * Consensus step size of compressed gossip: lower where compression drops more of the weights, or
 * where ranks diverge. All ranks have the same value at the same step. The initial value follows
 * from the first lossy messages. A rank that later finds it too large sets a flag, which spreads
 * among neighbours and has reached all ranks after as many steps as there are ranks.
 */
#ifndef DSTRAIN_RUNTIME_GAMMA_H
#define DSTRAIN_RUNTIME_GAMMA_H

#include <stddef.h>

#include "runtime/exchange/state_array.h"

struct error;
struct sync_env;

struct gamma {
	size_t window; /* steps between changes; 0: the value was given */
	/* Checkpoint record, which consists of floats. */
	struct gamma_state {
		float value;
		float begun;   /* 1: lossy messages have been sent */
		float flagged; /* 1: some rank's value was too large in the window before */
		/* Squared movement by mixing and by the optimizer in this window; by mixing in the
		 * one before. */
		float mixed, stepped, before;
	} state;
};

/* Option row for a strategy whose struct params has a double as `field`. */
/* clang-format off */
#define GAMMA_OPTION(params, field) \
	{ "gamma", OPT_REAL, offsetof(struct params, field), "0", \
	  "consensus step size; 0: determined during training", .min = 0, .max = 1 }
/* clang-format on */

struct gamma gamma_new(double given, int world);
/* Called after lossy messages, before mixing; its first call is a collective of the world. Takes
 * the squares of the sent and of the complete differences. */
int gamma_begin(struct gamma *gamma, const struct sync_env *env, double sent, double whole,
		struct error *err);
/* Called after a step in which state.said went to the neighbours and became the weighted sum of
 * theirs. Takes the squared movement by mixing and by the optimizer. */
void gamma_step(struct gamma *gamma, size_t step, double mixed, double stepped);
struct state_array gamma_array(struct gamma *gamma);

#endif
