/*
 * The consensus step size of compressed gossip. It is lower if compression is lossier or the
 * ranks diverge, and is always equal on all ranks. The first lossy messages determine the
 * initial value. A rank that later finds it too large sets a flag, which reaches all n ranks by
 * gossip within n steps.
 */
#ifndef DSTRAIN_RUNTIME_GAMMA_H
#define DSTRAIN_RUNTIME_GAMMA_H

#include <stddef.h>

struct error;
struct sync_env;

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

struct gamma gamma_new(double given, int world);
/* Call after lossy messages, before mixing. The first call is a collective over the world. Takes
 * the squared norms of the sent and of the full differences. */
int gamma_begin(struct gamma *gamma, const struct sync_env *env, double sent, double whole,
		struct error *err);
/* Call after a step in which state.flagged was exchanged and replaced with the neighbours'
 * weighted sum. Takes the squared weight change from mixing and from the optimizer. */
void gamma_step(struct gamma *gamma, size_t step, double mixed, double stepped);

#endif
