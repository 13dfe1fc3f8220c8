/* Loads and stores for arrays of float32 or bfloat16. Arithmetic is always in float32. */
#ifndef DSTRAIN_RUNTIME_GPU_ARRAY_HH
#define DSTRAIN_RUNTIME_GPU_ARRAY_HH

#include "runtime/gpu/calls.h"
#include "runtime/gpu/cuda.hh"

/* Consecutive elements. One wide access per thread is needed to reach the memory bandwidth. */
enum { QUAD = GPU_QUAD };
struct alignas(16) quad {
	float x[QUAD];
};

/* Rounds to the nearest bfloat16, ties to even. The result is in the lower half. */
INLINE uint32_t bfloat16(float x)
{
	uint32_t bits;

	__builtin_memcpy(&bits, &x, sizeof(bits));
	return x != x ? 0x7fc0 : (bits + 0x7fff + (bits >> 16 & 1)) >> 16;
}

/* Converts the bfloat16 in the lower half. */
INLINE float widen(uint32_t half)
{
	uint32_t bits = half << 16;
	float x;

	__builtin_memcpy(&x, &bits, sizeof(x));
	return x;
}

/* Converts the float16 in the lower half. */
INLINE float widen_float16(uint32_t half)
{
	uint32_t bits = (uint32_t)((int32_t)(half << 16) >> 3) & 0x8fffffff;
	float x;

	__builtin_memcpy(&x, &bits, sizeof(x));
	x *= 0x1p112f;
	return fabsf(x) < 65536 ? x : x * INFINITY;
}

INLINE gpu_array floats(const float *x)
{
	return { (void *)x, 0 };
}

INLINE float load(gpu_array a, uint64_t i)
{
	return a.bf16 ? widen(((const uint16_t *)a.at)[i]) : ((const float *)a.at)[i];
}

INLINE void store(gpu_array a, uint64_t i, float x)
{
	if (a.bf16)
		((uint16_t *)a.at)[i] = (uint16_t)bfloat16(x);
	else
		((float *)a.at)[i] = x;
}

INLINE bool is_whole_quad(gpu_array a, uint64_t i, uint64_t left)
{
	return left >= QUAD && (((uint64_t)a.at >> (a.bf16 ? 1 : 2)) + i) % QUAD == 0;
}

/* Loads from element i on. Only `left` elements exist; the others are returned as 0. */
INLINE quad load4(gpu_array a, uint64_t i, uint64_t left)
{
	quad q;

	if (!is_whole_quad(a, i, left)) {
		UNROLLED (j, QUAD)
			q.x[j] = (uint64_t)j < left ? load(a, i + j) : 0;
	} else if (a.bf16) {
		uint64_t bits = *(const uint64_t *)((const uint16_t *)a.at + i);

		UNROLLED (j, QUAD)
			q.x[j] = widen((uint32_t)(bits >> 16 * j));
	} else {
		const quad *from = (const quad *)((const float *)a.at + i);

		UNROLLED (j, QUAD)
			q.x[j] = from->x[j];
	}
	return q;
}

INLINE void store4(gpu_array a, uint64_t i, uint64_t left, quad q)
{
	if (!is_whole_quad(a, i, left)) {
		UNROLLED (j, QUAD)
			if ((uint64_t)j < left)
				store(a, i + j, q.x[j]);
	} else if (a.bf16) {
		uint64_t bits = 0;

		UNROLLED (j, QUAD)
			bits |= (uint64_t)bfloat16(q.x[j]) << 16 * j;
		*(uint64_t *)((uint16_t *)a.at + i) = bits;
	} else {
		*(quad *)((float *)a.at + i) = q;
	}
}

/* Loops over the first elements of this thread's quads. */
#define FOR_EACH_QUAD(i, count)                                                              \
	for (uint64_t i = ((uint64_t)blockIdx.x * blockDim.x + threadIdx.x) * QUAD; i < (count); \
	     i += (uint64_t)gridDim.x * blockDim.x * QUAD)

#endif
