/* The inputs of the search of `--auto`; see choice_search.h. */
#ifndef DSTRAIN_LIB_PLAN_CHOICE_ENV_H
#define DSTRAIN_LIB_PLAN_CHOICE_ENV_H

#include "lib/plan/choice.h"

struct choice_memory;

#define CHOICE_NO_GAIN 0.98 /* a step this long relative to another is no faster */

enum { CHOICE_RANKS = 7 }; /* of factors: 8, 16, ...; lower ones may diverge */

/* All pointers are borrowed. */
struct choice_env {
	const struct links *links; /* unknown rates are assumed to be the lowest known one */
	const int *host_of;	   /* [world] */
	int world;
	const double
		*compute_s;  /* [world] compute time of a step with an equal share; NULL: unknown */
	double bytes;	     /* size of the parameters */
	double bucket_bytes; /* minimum size of a bucket of gradients */
	struct cost_factors factors[CHOICE_RANKS]; /* zeroed: the model's shapes are unknown */
	double flops_per_s; /* of matrix products on the slowest rank's CPUs; 0: unknown */
	bool is_command;    /* an unchanged script */
	bool halves;	    /* its exact sums have 16 bits */
	size_t batch;	    /* samples per step; 0: the shares must stay as they are */
	size_t steps;	    /* length of the run; 0: unknown */
	size_t sums; /* small allreduces per step for batch normalisation, if gradients are summed
		      */
	double averages;   /* evaluations and checkpoints per step */
	double average_s;  /* measured time of averaging the weights for one of them; 0: unknown */
	double restart_s;  /* measured time in which the workers start */
	double steps_left; /* that must repay a restart; 0: the run has not begun */
	int fewest;	   /* fewest ranks that may train; 0: no host may be left out */
	bool adam;	   /* the optimizer normalises its updates, or is unknown */
	int gpus;	   /* ranks of a script whose GPU can quantise its messages */
	int slices;	   /* workers that share the copies and the encoding of a rank; 0: one */
	enum choice_level most;
	bool excludes[CHOICE_WEIGHTS + 1]; /* by enum choice_kind */
	const struct choice
		*current; /* in force, and kept unless another is clearly better; or NULL */
	double slowdown;  /* measured time of exchanges, relative to the cost model; 0: unknown */
	const struct choice_memory *memory; /* the run's measurements; or NULL */
	bool ending;   /* so few steps remain that lost progress shows in the final loss */
	bool revises;  /* an earlier search had the same links, and kept these hosts */
	bool is_last;  /* no later change could undo a mistake */
	bool measured; /* the ranks have just measured the links themselves */
};

#endif
