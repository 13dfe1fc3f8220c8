/* Vector types for the target instruction set. The Makefile compiles each file in simd/ once per
 * ISA, and KERNEL(name) gives each copy of a function a distinct name. */
#ifndef DSTRAIN_RUNTIME_SIMD_H
#define DSTRAIN_RUNTIME_SIMD_H

#include <stddef.h>
#include <string.h>
#if defined(__AVX2__)
#include <immintrin.h>
#elif defined(__aarch64__)
#include <arm_neon.h>
#endif

#include "runtime/device/kernels.h"

#if defined(__AVX512F__)
#define WIDTH 16
#elif defined(__AVX2__)
#define WIDTH 8
#else
#define WIDTH 4
#endif

/* Number of vector registers, which sets the size of accumulator tiles. */
#if defined(__AVX512F__) || defined(__aarch64__)
#define REGISTERS 32
#else
#define REGISTERS 16
#endif

enum { LINE = 16 }; /* floats in a cache line */

/* For loops over arrays of vectors that should stay in registers. Sanitizer builds skip the
 * inlining and unrolling, because instrumenting every unrolled iteration takes minutes. */
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
#define INLINE		   static inline
#define UNROLLED(i, count) for (size_t i = 0; i < (count); i++)
#else
#define INLINE static inline __attribute__((always_inline))
#ifdef __clang__
#define UNROLLED(i, count) _Pragma("unroll") for (size_t i = 0; i < (count); i++)
#else
#define UNROLLED(i, count) _Pragma("GCC unroll 16") for (size_t i = 0; i < (count); i++)
#endif
#endif

INLINE uint32_t bits_of(float value)
{
	uint32_t bits;

	memcpy(&bits, &value, sizeof(bits));
	return bits;
}

INLINE float float_of(uint32_t bits)
{
	float value;

	memcpy(&value, &bits, sizeof(value));
	return value;
}

/* Branch-free select; compilers turn `yes ? a : b` into a branch. */
INLINE uint32_t pick(bool yes, uint32_t a, uint32_t b)
{
	uint32_t mask = -(uint32_t)yes;

	return (a & mask) | (b & ~mask);
}

/* Fetches a line into the L2 cache. The address need not be valid. */
INLINE void prefetch(const float *x)
{
	__builtin_prefetch(x, 0, 2);
}

typedef float vec __attribute__((vector_size(4 * WIDTH)));
typedef float vec_anywhere __attribute__((vector_size(4 * WIDTH), aligned(4), may_alias));

typedef int vec_mask __attribute__((vector_size(4 * WIDTH))); /* result of x < y: 0 or -1 */

static inline vec vec_load(const float *from)
{
	return *(const vec_anywhere *)from;
}

static inline void vec_store(float *to, vec x)
{
	*(vec_anywhere *)to = x;
}

static inline vec vec_pick(vec_mask mask, vec yes, vec no)
{
	return (vec)((mask & (vec_mask)yes) | (~mask & (vec_mask)no));
}

#if WIDTH == 8
static inline __m256i vec_first(size_t count)
{
	const __m256i place = _mm256_setr_epi32(0, 1, 2, 3, 4, 5, 6, 7);

	return _mm256_cmpgt_epi32(_mm256_set1_epi32((int)count), place);
}
#endif

/* Loads the first `count` <= WIDTH elements without accessing memory beyond them. */
static inline vec vec_load_part(const float *from, size_t count)
{
#if WIDTH == 16
	return _mm512_maskz_loadu_ps((__mmask16)((1u << count) - 1), from);
#elif WIDTH == 8
	return _mm256_maskload_ps(from, vec_first(count));
#elif defined(__aarch64__)
	vec x = { 0 };

	if (count >= WIDTH)
		return vec_load(from);
	if (count & 1)
		x[0] = from[count & 2];
	if (count & 2)
		x = vcombine_f32(vld1_f32(from), vget_low_f32(x));
	return x;
#else
	vec x = { 0 };

	for (size_t i = 0; i < count; i++)
		x[i] = from[i];
	return x;
#endif
}

#if WIDTH == 8
/* Stores in pieces, because masked stores are many times slower than full stores on AMD CPUs. */
static inline void vec_store_part(float *to, vec x, size_t count)
{
	__m128 left = _mm256_castps256_ps128(x);

	if (count >= WIDTH) {
		vec_store(to, x);
		return;
	}
	if (count & 4) {
		_mm_storeu_ps(to, left);
		left = _mm256_extractf128_ps(x, 1);
		to += 4;
	}
	if (count & 2) {
		_mm_storel_pi((__m64 *)to, left);
		left = _mm_movehl_ps(left, left);
		to += 2;
	}
	if (count & 1)
		_mm_store_ss(to, left);
}
#else
static inline void vec_store_part(float *to, vec x, size_t count)
{
#if WIDTH == 16
	_mm512_mask_storeu_ps(to, (__mmask16)((1u << count) - 1), x);
#elif defined(__aarch64__)
	if (count >= WIDTH) {
		vec_store(to, x);
		return;
	}
	if (count & 2)
		vst1_f32(to, vget_low_f32(x));
	if (count & 1)
		to[count & 2] = count & 2 ? x[2] : x[0];
#else
	for (size_t i = 0; i < count; i++)
		to[i] = x[i];
#endif
}
#endif

static inline vec vec_all(float x)
{
	return x - (vec){ 0 };
}

/* Broadcasts element i of a row of whole vectors. ARM can multiply by a register lane directly. */
INLINE vec vec_element(const float *row, size_t i)
{
#ifdef __aarch64__
	return vec_all(vec_load(row + i / WIDTH * WIDTH)[i % WIDTH]);
#else
	return vec_all(row[i]);
#endif
}

/* sum + x * vec_element(row, i). AVX-512 can broadcast `within` the multiplication, which saves an
 * instruction but repeats the load for each x. A mixture is fastest, and compilers produce none. */
INLINE vec vec_add_product(vec sum, vec x, const float *row, size_t i, bool within)
{
#if WIDTH == 16 && !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
	if (within)
		__asm__ volatile("vfmadd231ps %2%{1to16%}, %1, %0"
				 : "+v"(sum)
				 : "v"(x), "m"(row[i]));
	else
		__asm__ volatile("vfmadd231ps %2, %1, %0"
				 : "+v"(sum)
				 : "v"(x), "v"(vec_all(row[i])));
#else
	(void)within;
	sum += x * vec_element(row, i);
#endif
#if WIDTH == 4 && defined(__x86_64__)
	__asm__ volatile("" : "+x"(sum)); /* keeps unrolled steps in order, and so in registers */
#endif
	return sum;
}

/* Propagates NaN. */
static inline vec vec_relu(vec x)
{
	return vec_pick(x < (vec){ 0 }, (vec){ 0 }, x);
}

/* y where x > 0, else 0. */
static inline vec vec_above(vec x, vec y)
{
	return vec_pick(x > (vec){ 0 }, y, (vec){ 0 });
}

#if WIDTH == 16
#define VEC_LOW	 0, 16, 1, 17, 2, 18, 3, 19, 4, 20, 5, 21, 6, 22, 7, 23
#define VEC_HIGH 8, 24, 9, 25, 10, 26, 11, 27, 12, 28, 13, 29, 14, 30, 15, 31
#elif WIDTH == 8
#define VEC_LOW	 0, 8, 1, 9, 2, 10, 3, 11
#define VEC_HIGH 4, 12, 5, 13, 6, 14, 7, 15
#else
#define VEC_LOW	 0, 4, 1, 5
#define VEC_HIGH 2, 6, 3, 7
#endif

#if WIDTH == 8
/* Transposes the 4 x 4 blocks within the halves of the registers, and crosses the halves only once.
 */
INLINE void vec_transpose(vec row[WIDTH])
{
	vec x[WIDTH];

	UNROLLED (i, WIDTH / 2) {
		x[i] = _mm256_insertf128_ps(row[i], _mm256_castps256_ps128(row[i + 4]), 1);
		x[i + 4] = _mm256_permute2f128_ps(row[i], row[i + 4], 0x31);
	}
	UNROLLED (half, 2) {
		vec *from = x + 4 * half, *to = row + 4 * half;
		vec a = _mm256_unpacklo_ps(from[0], from[2]),
		    b = _mm256_unpacklo_ps(from[1], from[3]);
		vec c = _mm256_unpackhi_ps(from[0], from[2]),
		    d = _mm256_unpackhi_ps(from[1], from[3]);

		to[0] = _mm256_unpacklo_ps(a, b);
		to[1] = _mm256_unpackhi_ps(a, b);
		to[2] = _mm256_unpacklo_ps(c, d);
		to[3] = _mm256_unpackhi_ps(c, d);
	}
}
#else
/* Transposes a matrix by interleaving row i with row i + WIDTH / 2, log2(WIDTH) times. */
INLINE void vec_transpose(vec row[WIDTH])
{
	for (int bit = 1; bit < WIDTH; bit *= 2) {
		vec next[WIDTH];

		for (int i = 0; i < WIDTH / 2; i++) {
			next[2 * i] = __builtin_shufflevector(row[i], row[i + WIDTH / 2], VEC_LOW);
			next[2 * i + 1] =
				__builtin_shufflevector(row[i], row[i + WIDTH / 2], VEC_HIGH);
		}
		for (int i = 0; i < WIDTH; i++)
			row[i] = next[i];
	}
}
#endif

#define KERNEL_JOIN(name, isa)	 name##_##isa
#define KERNEL_EXPAND(name, isa) KERNEL_JOIN(name, isa)
#define KERNEL(name)		 KERNEL_EXPAND(name, ISA)

#define KERNEL_DECLARATION(type, name, arguments) type KERNEL(name) arguments;
KERNELS(KERNEL_DECLARATION)

#endif
