/*
 * Counter-based random numbers: Philox4x32-10 (Salmon et al., "Parallel random numbers: as easy as
 * 1, 2, 3", SC 2011). A draw depends only on (seed, stream, counter), not on previous draws, so any
 * rank can reproduce any draw of any step.
 */
#ifndef DSTRAIN_RUNTIME_DEVICE_RNG_H
#define DSTRAIN_RUNTIME_DEVICE_RNG_H

#include <stddef.h>
#include <stdint.h>

/* Each purpose has an independent stream for the same seed. */
enum rng_purpose {
	RNG_INIT = 1,
	RNG_SHUFFLE,
	RNG_SHARD,
	RNG_DROPOUT,
	RNG_DATA,
	RNG_COMPRESS,
	RNG_AUGMENT,
	RNG_FACTORS,
	RNG_GRAPH,
	RNG_FAULT,
	RNG_HOLDOUT,
	RNG_GENERATOR,
	RNG_SUBNETS
};

struct rng {
	uint64_t seed;
	uint64_t stream; /* hash of the purpose and of the rank, layer or step */
};

struct rng rng_make(uint64_t seed, enum rng_purpose purpose, uint64_t which, uint64_t step);
uint64_t rng_u64(const struct rng *rng, uint64_t counter);
double rng_uniform(const struct rng *rng, uint64_t counter); /* [0, 1) */
double rng_normal(const struct rng *rng, uint64_t counter);  /* mean 0, variance 1 */
/* Faster bulk versions for `count` counters starting at `first`. rng_add_normals multiplies each
 * draw by `size`, rounds it to a float and adds it to x. */
void rng_uniforms(const struct rng *rng, uint64_t first, double *out, size_t count);
void rng_add_normals(const struct rng *rng, uint64_t first, double size, float *x, size_t count);
uint64_t rng_below(const struct rng *rng, uint64_t counter, uint64_t bound); /* 0 .. bound-1 */
/*
 * Bulk generation of 32-bit words, implemented by the kernel random_words. Chunk n has RNG_CHUNK
 * words, the 16 bytes of each of the draws 16n to 16n + 15: first the halves that rng_u64 returns,
 * then the other halves.
 */
enum { RNG_CHUNK = 64 };
void rng_shuffle(const struct rng *rng, uint32_t *items, size_t count); /* Fisher-Yates shuffle */

#endif
