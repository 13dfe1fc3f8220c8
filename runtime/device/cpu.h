/* Float vector and matrix arithmetic on the CPU. No call allocates. */
#ifndef DSTRAIN_RUNTIME_CPU_H
#define DSTRAIN_RUNTIME_CPU_H

#include <stdbool.h>
#include <stddef.h>

struct stored;
struct thread_pool;

/* Returns the instruction set in use, such as "avx512". GEMM rounding differs between instruction
 * sets. */
const char *cpu_kernel(void);

/*
 * Row-major C[m][n] = A[m][k] * B[k][n] + beta * C, then adds bias to every row, then applies relu.
 * ta: A is stored [k][m]; tb: B is stored [n][k]. With beta 0, C is not read. The result does not
 * depend on the thread count. `pool` must be NULL when called from pool work.
 */
struct cpu_gemm {
	bool ta, tb, relu;
	size_t m, n, k;
	size_t lda, ldb, ldc; /* floats between stored rows; 0: contiguous rows */
	const float *a, *b;
	const struct stored *stored; /* replaces b and ldb; may be NULL */
	float beta;
	const float *bias;	  /* [n]; may be NULL */
	float *c;		  /* must not overlap a, b or bias */
	struct thread_pool *pool; /* may be NULL */
	bool alike;		  /* give the same result with and without OpenBLAS */
};
void cpu_gemm(const struct cpu_gemm *gemm);

/* These are bit-identical on every CPU, except cpu_axpy. */
void cpu_add(float *y, const float *x, size_t count); /* y += x */
/* y = x[0] + x[1] + ... + x[n - 1], n > 1, added left to right; y may alias an input. */
void cpu_sum(float *y, const float *const *x, size_t n, size_t count);
void cpu_scale(float *y, float factor, size_t count);		     /* y *= factor */
void cpu_axpy(float *y, float factor, const float *x, size_t count); /* y += factor * x */
double cpu_sum_squares(const float *x, size_t count);		     /* summed in a fixed order */

#endif
