/* Parameters of the GEMM kernel. */
#ifndef DSTRAIN_RUNTIME_DEVICE_GEMM_PART_H
#define DSTRAIN_RUNTIME_DEVICE_GEMM_PART_H

#include <stdbool.h>
#include <stddef.h>

struct stored;

/*
 * C[y][x] = S[y][k] * V[k][x] + beta * C + bias, then relu. V is loaded as vectors and S as
 * scalars. Element (i, j) of a matrix is at i * its first stride + j * its second stride; one of
 * the two strides is 1. Splitting y and x into parts does not change any element, except with
 * OpenBLAS.
 */
enum { GEMM_COLUMNS = 32 }; /* parts of x start at multiples of this */

struct gemm_part {
	size_t y, x, k;
	const float *s, *v;
	size_t s_y, s_k, v_k, v_x;
	float *c;
	size_t c_y, c_x;
	float beta;
	const float *bias; /* along the dimension of C with stride 1; may be NULL */
	bool relu;
	/* If not NULL, V is this matrix from x = stored_x on, and `v` is unused. Only for the gemm
	 * kernel. */
	const struct stored *stored;
	size_t stored_x;
};

#endif
