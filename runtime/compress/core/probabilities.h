/*
 * Stochastic sparsification: random coordinates with p = min(1, |x| / size), which has the least
 * variance of all probabilities with the same sum (Wangni, Wang, Liu and Zhang, "Gradient
 * sparsification for communication-efficient distributed optimization", NeurIPS 2018); and the
 * choice of that sum by cost, as in runtime/compress/core/cutoff.h.
 */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_PROBABILITIES_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_PROBABILITIES_H

#include "runtime/compress/core/cutoff.h"

struct rng;

struct probabilities {
	double number; /* expected number of coordinates; 0 if x is zero */
	float size;    /* coordinates from this magnitude on are certain */
	double omega;  /* |x|^2 / sum of x^2 / p: the best factor of x / p */
	bool dense;    /* send x itself */
};

/* Probabilities for an expected number of coordinates, at most the nonzero ones. */
struct probabilities probabilities_of(const float *x, size_t count, double number);
/* Chooses a number whose omega / price is within a few percent of the maximum: tries full packets,
 * and sizes at most a sixteenth apart. */
struct probabilities probabilities_choose(const struct cutoff_rule *rule, const float *x,
					  size_t count);

enum { PROBABILITIES_BLOCK = 1024 };
/* Draws coordinates of x[at .. at + length), at most PROBABILITIES_BLOCK, where x[0] uses the
 * random word `first`. Returns their number, and their indices from `at` in places[]. */
size_t probabilities_draw(const struct probabilities *probabilities, const struct rng *rng,
			  size_t first, const float *x, size_t at, size_t length,
			  uint16_t *positions);
/* Value to send for a drawn coordinate. */
float probabilities_value(const struct probabilities *probabilities, float x);

#endif
