/* Values for ranks to sum, and digests that show whether all ranks got the same bits. */
#ifndef DSTRAIN_TESTS_SUPPORT_RANK_VALUES_H
#define DSTRAIN_TESTS_SUPPORT_RANK_VALUES_H

#undef NDEBUG
#include <assert.h>
#include <stdatomic.h>
#include <stdint.h>
#include <string.h>

#define DIGEST_START 14695981039346656037u

/* Small integers, so that every order of additions gives the exact sum. */
static inline float rank_integer(int rank, size_t i)
{
	return (float)((i * 7 + (size_t)rank * 13) % 101) - 50;
}

/* Values in [-0.5, 0.5), whose sums are rounded. */
static inline float rank_real(int rank, size_t i)
{
	uint32_t mixed = ((uint32_t)i * 16 + (uint32_t)rank) * UINT32_C(2654435761);

	return (float)(mixed >> 8) * 0x1p-24f - 0.5f;
}

static inline uint64_t digest_extend(uint64_t digest, const float *x, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		uint32_t bits;

		memcpy(&bits, &x[i], sizeof(bits));
		digest = (digest ^ bits) * 1099511628211u;
	}
	return digest;
}

static inline uint64_t digest_floats(const float *x, size_t count)
{
	return digest_extend(DIGEST_START, x, count);
}

/* The first caller sets `wanted`, which starts as 0. Later callers must have the same digest. */
static inline void must_equal(_Atomic uint64_t *wanted, uint64_t digest)
{
	uint64_t none = 0;

	if (!atomic_compare_exchange_strong(wanted, &none, digest))
		assert(none == digest);
}

#endif
