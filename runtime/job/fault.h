/* Fault injection, for experiments: stragglers, a minimum duration of steps, and Byzantine
 * gradients. Determined by the seed. */
#ifndef DSTRAIN_RUNTIME_JOB_FAULT_H
#define DSTRAIN_RUNTIME_JOB_FAULT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/config/opt.h"

struct buf;
struct error;

enum fault_kind {
	FAULT_NONE,
	FAULT_SIGN_FLIP, /* the gradient times -size */
	FAULT_NOISE,	 /* adds normal noise of deviation `size` */
	FAULT_SCALE,	 /* the gradient times size */
	FAULT_CONSTANT,	 /* every element is `size` */
	FAULT_NAN
};

struct fault_params {
	struct opt_counts ranks; /* Byzantine ranks */
	int kind;		 /* enum fault_kind */
	double size;
	double compute_s; /* minimum duration of a step's computation; 0: none */
	double probability, factor;
	struct opt_counts stragglers; /* ranks that straggle at random; empty: all */
	struct opt_counts permanent;  /* ranks that straggle in every step */
};

extern const struct opt fault_options[]; /* below "fault" */

/* Fault injection of one rank. */
struct fault {
	const struct fault_params *params; /* borrowed */
	uint64_t seed;
	unsigned rank;
	double share; /* the rank's part of the batch, by which its mean gradient is scaled */
	double load;  /* its part relative to an equal one, by which compute_s is scaled */
	bool wrong;   /* its gradients are Byzantine */
};

/* Checks that the ranks named exist in a world of `world` ranks. */
int fault_check(const struct fault_params *params, size_t world, struct error *err);
/* Adds a short description of the faults; nothing if there are none. */
void fault_describe(const struct fault_params *params, struct buf *out);

struct fault fault_of_rank(const struct fault_params *params, uint64_t seed, unsigned rank,
			   double share);
/* Duration in seconds of a step whose own computation took `computed_s`. */
double fault_lasts(const struct fault *fault, size_t step, double computed_s);
/* Corrupts grad[count], which starts at `offset` of the block. */
void fault_gradient(const struct fault *fault, size_t step, size_t offset, float *grad,
		    size_t count);

#endif
