/* Counter-based random numbers: Philox4x32-10 of Salmon et al. 2011. */
#include "runtime/device/rng.h"

#include <math.h>

#include "runtime/device/kernels.h"

__extension__ typedef unsigned __int128 uint128;

enum { ROUNDS = 10 };

/* The paper's figure 4 and table 2: two 32-bit multiplications a round, Weyl-sequence keys. */
static void philox(uint32_t x[4], uint64_t key)
{
	uint32_t key0 = (uint32_t)key, key1 = (uint32_t)(key >> 32);

	for (int round = 0; round < ROUNDS; round++) {
		uint64_t a = (uint64_t)x[0] * 0xD2511F53;
		uint64_t b = (uint64_t)x[2] * 0xCD9E8D57;

		x[0] = (uint32_t)(b >> 32) ^ x[1] ^ key0;
		x[1] = (uint32_t)b;
		x[2] = (uint32_t)(a >> 32) ^ x[3] ^ key1;
		x[3] = (uint32_t)a;
		key0 += 0x9E3779B9;
		key1 += 0xBB67AE85;
	}
}

struct words {
	uint64_t first, second;
};

static struct words rng_draw(uint64_t key, uint64_t low, uint64_t high)
{
	uint32_t x[4] = { (uint32_t)low, (uint32_t)(low >> 32), (uint32_t)high,
			  (uint32_t)(high >> 32) };

	philox(x, key);
	return (struct words){ x[0] | (uint64_t)x[1] << 32, x[2] | (uint64_t)x[3] << 32 };
}

static double unit(uint64_t bits) /* [0, 1) */
{
	return (double)(bits >> 11) * 0x1p-53;
}

/* `which` and `step` are whole words, so that they are hashed into a stream instead of packed. */
struct rng rng_make(uint64_t seed, enum rng_purpose purpose, uint64_t which, uint64_t step)
{
	return (struct rng){ .seed = seed, .stream = rng_draw(purpose, which, step).first };
}

uint64_t rng_u64(const struct rng *rng, uint64_t counter)
{
	return rng_draw(rng->seed, counter, rng->stream).first;
}

double rng_uniform(const struct rng *rng, uint64_t counter)
{
	return unit(rng_u64(rng, counter));
}

/* Box-Muller transform; 1 - u is never 0. */
double rng_normal(const struct rng *rng, uint64_t counter)
{
	struct words both = rng_draw(rng->seed, counter, rng->stream);

	return sqrt(-2 * log(1 - unit(both.first))) * cos(2 * acos(-1) * unit(both.second));
}

enum { DRAWS = RNG_CHUNK / 4 };

/* The draws of a chunk: first halves, then second ones, as of RNG_CHUNK. */
static void rng_draw_chunk(const struct rng *rng, uint64_t chunk, uint64_t drawn[2 * DRAWS])
{
	kernels()->random_words(rng, chunk, (uint32_t *)drawn, 1);
}

void rng_uniforms(const struct rng *rng, uint64_t first, double *out, size_t count)
{
	uint64_t drawn[2 * DRAWS];

	for (uint64_t at = first; at < first + count; at++) {
		if (at == first || at % DRAWS == 0)
			rng_draw_chunk(rng, at / DRAWS, drawn);
		*out++ = unit(drawn[at % DRAWS]);
	}
}

void rng_add_normals(const struct rng *rng, uint64_t first, double size, float *x, size_t count)
{
	float low[DRAWS], high[DRAWS];
	uint64_t drawn[2 * DRAWS];

	for (uint64_t at = first; at < first + count; at++, x++) {
		if (at == first || at % DRAWS == 0) {
			rng_draw_chunk(rng, at / DRAWS, drawn);
			kernels()->normal_bounds(drawn, size, low, high);
		}
		*x += low[at % DRAWS] == high[at % DRAWS] ? low[at % DRAWS]
							  : (float)(size * rng_normal(rng, at));
	}
}

/* The high word of a product: biased by less than bound / 2^64. */
static uint64_t below_of(uint64_t bits, uint64_t bound)
{
	return (uint64_t)((uint128)bits * bound >> 64);
}

uint64_t rng_below(const struct rng *rng, uint64_t counter, uint64_t bound)
{
	return below_of(rng_u64(rng, counter), bound);
}

void rng_shuffle(const struct rng *rng, uint32_t *items, size_t count)
{
	uint64_t drawn[2 * DRAWS];

	for (size_t i = count; i > 1; i--) {
		uint32_t kept = items[i - 1];
		size_t j;

		if (i == count || i % DRAWS == DRAWS - 1)
			rng_draw_chunk(rng, i / DRAWS, drawn);
		j = below_of(drawn[i % DRAWS], i);
		items[i - 1] = items[j];
		items[j] = kept;
	}
}
