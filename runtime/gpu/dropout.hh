/* Dropout, with Philox4x32-10 as in runtime/device/rng.c. */
#include "runtime/gpu/array.hh"

/* The first 64 bits of a draw: two random numbers. */
static __device__ void draw(uint64_t seed, uint64_t stream, uint64_t counter, uint32_t random[2])
{
	uint32_t key0 = (uint32_t)seed, key1 = (uint32_t)(seed >> 32);
	uint32_t x0 = (uint32_t)counter, x1 = (uint32_t)(counter >> 32);
	uint32_t x2 = (uint32_t)stream, x3 = (uint32_t)(stream >> 32);

	for (int round = 0; round < 10; round++) {
		uint64_t a = (uint64_t)x0 * 0xD2511F53, b = (uint64_t)x2 * 0xCD9E8D57;

		x0 = (uint32_t)(b >> 32) ^ x1 ^ key0;
		x1 = (uint32_t)b;
		x2 = (uint32_t)(a >> 32) ^ x3 ^ key1;
		x3 = (uint32_t)a;
		key0 += 0x9E3779B9;
		key1 += 0xBB67AE85;
	}
	random[0] = x0;
	random[1] = x1;
}

/* A thread for each pair of features. */
KERNEL(dropout)(struct dropout_call d)
{
	uint32_t pairs = (d.features + 1) / 2;

	FOR_EACH (i, (uint64_t)d.samples * pairs) {
		uint64_t sample = i / pairs, row = sample * d.features;
		uint32_t first = (uint32_t)(i % pairs) * 2, random[2];

		draw(d.seed, d.stream, (d.first + sample) * d.draws + i % pairs, random);
		for (uint32_t j = 0; j < 2; j++)
			if (first + j < d.features)
				store(d.y, row + first + j,
				      random[j] >= d.threshold ? load(d.x, row + first + j) * d.scale : 0);
	}
}
