/*
 * Stochastic sparsification. Sends each coordinate with probability p = min(1, |x| / size),
 * which minimises the variance for a given expected count (Wangni, Wang, Liu and Zhang,
 * "Gradient sparsification for communication-efficient distributed optimization", NeurIPS 2018).
 * The count is chosen by cost, as in runtime/compress/core/cutoff.h.
 */
#ifndef DSTRAIN_RUNTIME_COMPRESS_CORE_PROBABILITIES_H
#define DSTRAIN_RUNTIME_COMPRESS_CORE_PROBABILITIES_H

#include "runtime/compress/core/cutoff.h"

struct rng;

struct probabilities {
	double number; /* expected number of coordinates; 0 if x is zero */
	float size;    /* coordinates of at least this magnitude are always sent */
	double omega;  /* |x|^2 / sum of x^2 / p: the optimal scale for x / p */
	bool dense;    /* send x uncompressed */
};

/* Returns the probabilities for an expected `number` of coordinates, up to the nonzero count. */
struct probabilities probabilities_of(const float *x, size_t count, double number);
/* Chooses a count whose omega / price is within a few percent of the maximum. Tries full
 * packets, and sizes at most 1/16 apart. */
struct probabilities probabilities_choose(const struct cutoff_rule *rule, const float *x,
					  size_t count);

enum { PROBABILITIES_BLOCK = 1024 };
/* Samples from x[at .. at + length), at most PROBABILITIES_BLOCK elements; x[0] uses random word
 * `first`. Returns the number sampled, and writes their offsets from `at` to positions[]. */
size_t probabilities_draw(const struct probabilities *probabilities, const struct rng *rng,
			  size_t first, const float *x, size_t at, size_t length,
			  uint16_t *positions);
/* Returns the value to send for a sampled coordinate. */
float probabilities_value(const struct probabilities *probabilities, float x);

#endif
