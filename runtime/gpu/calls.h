/*
 * Argument structs of the GPU kernels, shared by C, nvcc, clang and g++. Each kernel takes one
 * struct. Pointers are device pointers; matrices are row-major.
 */
#ifndef DSTRAIN_RUNTIME_GPU_CALLS_H
#define DSTRAIN_RUNTIME_GPU_CALLS_H

#include <stdint.h>

/* An array of float32, or of bfloat16 if `bf16` is set. */
struct gpu_array {
	void *at;
	uint32_t bf16;
};
enum { GPU_QUAD = 4 }; /* elements per thread in kernels that use vector accesses */

#include "runtime/gpu/image_calls.h"
#include "runtime/gpu/optim_calls.h"
#include "runtime/gpu/sequence_calls.h"

/* Sparse samples in CSR form: row i has entries start[i] to start[i + 1] - 1, in column order. */
struct device_rows {
	const uint32_t *start, *index;
	const float *value;
};

/* C[m][n] = A[m][k] B[k][n] + beta C, then + bias, then relu. Element (i, j) of A is at
 * i * a_row + j * a_column, and likewise for B. */
struct product_call {
	const float *a, *b, *bias; /* bias may be NULL */
	float *c;
	void *const *a_table, *const *b_table, *const *c_table; /* if set: a, b and c for each z */
	uint64_t a_row, a_column, b_row, b_column, c_row;
	uint32_t m, n, k, relu;
	float beta;
};
enum { PRODUCT_TILE = 64, PRODUCT_THREADS = 256 };

/* Rounds rows of `count` floats, `step` floats apart, to `pairs` pairs of bfloat16, padded with
 * zeros. */
struct round_call {
	uint32_t *to;
	const float *from;
	uint64_t step, rows;
	uint32_t count, pairs;
};

/* Epilogue of a cuBLAS GEMM: c[i][j] += bias[j], then relu. */
struct finish_call {
	struct gpu_array c;
	const float *bias; /* may be NULL */
	uint64_t c_row;
	uint32_t rows, count, relu;
};

/* x *= factor */
struct scale_call {
	float *x;
	uint64_t count;
	float factor;
};

enum map_function { MAP_RELU, MAP_SIGMOID, MAP_TANH, MAP_GELU, MAP_GELU_TANH, MAP_IDENTITY };

/* y = f(x) */
struct map_call {
	struct gpu_array y, x;
	uint64_t count;
	uint32_t function;
};

/* dx = f'(x) dy; x is the forward output for relu, sigmoid and tanh, and the input otherwise. */
struct map_backward_call {
	struct gpu_array dx, x, dy;
	uint64_t count;
	uint32_t function;
};

/* y = x + z, then relu */
struct sum_call {
	float *y;
	const float *x;
	const void *z;
	uint64_t count;
	uint32_t relu, z_bf16;
};

/*
 * sum[j] = the sum over rows of x[i][j], plus sum[j] with `add`. `weighted` is the same for x times
 * the normalised input of a layer norm or, without stats, for `input` alone. One block per
 * SUM_ROWS_COLUMNS columns (x) and per part of the rows (y); each part writes its own row of sums.
 */
struct sum_rows_call {
	struct gpu_array x, input;
	const float *stats;
	float *sum, *weighted; /* either may be NULL; only weighted reads input and stats */
	uint64_t stride;
	uint32_t rows, count, add;
};
enum { SUM_ROWS_COLUMNS = 128, SUM_ROWS_THREADS = 256 };

/* Softmax cross-entropy, one block per row. Writes loss[i] and correct[i] (1 or 0). A negative
 * target is ignored: all results of its row are 0. */
struct cross_entropy_call {
	const float *logits, *targets;
	const float *weights;	    /* per class, for the gradients; may be NULL */
	struct gpu_array gradients; /* may be NULL, or alias logits */
	float *loss, *correct;
	uint32_t outputs, stride; /* of a row of logits or gradients */
	float scale;
};

/* Lists the targets in all[rows] that are not negative, and their rows, in order. One block. */
struct find_targets_call {
	const float *all;
	float *found;
	uint32_t *row;
	uint32_t rows;
};
enum { FIND_TARGETS_THREADS = 256 };

/* to[to_row[i]] = from[from_row[i]] for i < rows. A NULL index array stands for i itself. */
struct copy_rows_call {
	float *to;
	const float *from;
	const uint32_t *to_row, *from_row;
	uint32_t rows, width;
};

/* Adds up the results of cross_entropy, with one block of SUM_THREADS for each sum. */
enum { SCORE_LOSS, SCORE_CORRECT, SCORE_WEIGHTED, SCORE_SUMS };
struct score_call {
	const float *loss, *correct;
	const float *targets, *weights; /* only for SCORE_WEIGHTED */
	double *sums;
	uint32_t rows;
};

/* out[i][o] = the sum of the row's values times weight[o][column], + bias, then relu */
struct sparse_linear_call {
	struct device_rows rows;
	const float *weight, *bias; /* [outputs][inputs]; bias may be NULL */
	float *out;
	uint32_t count, inputs, outputs, relu;
};

/* grad[o][column] += dout[i][o] * value. One warp per output; rows are added in order. */
struct sparse_linear_backward_call {
	struct device_rows rows;
	const float *dout;
	float *grad;
	uint32_t count, inputs, outputs;
};

/* out[i] = the sum of value * weight[column] over row i, divided by the sum of its values if `mean`
 * is set. */
struct bag_call {
	struct device_rows rows;
	const float *weight; /* [columns][width] */
	float *out;
	uint32_t count, width, mean;
};

/* grad[column] += dout[i] * value, scaled as in bag_call. One thread per embedding dimension; rows
 * are added in order. */
struct bag_backward_call {
	struct device_rows rows;
	const float *dout;
	float *grad;
	uint32_t count, width, mean;
};

#define GPU_KERNELS(X)                                                \
	X(product, struct product_call)                               \
	X(round, struct round_call)                                   \
	X(finish, struct finish_call)                                 \
	X(scale, struct scale_call)                                   \
	X(map, struct map_call)                                       \
	X(map_backward, struct map_backward_call)                     \
	X(sum, struct sum_call)                                       \
	X(sum_rows, struct sum_rows_call)                             \
	X(cross_entropy, struct cross_entropy_call)                   \
	X(find_targets, struct find_targets_call)                     \
	X(copy_rows, struct copy_rows_call)                           \
	X(score, struct score_call)                                   \
	X(sparse_linear, struct sparse_linear_call)                   \
	X(sparse_linear_backward, struct sparse_linear_backward_call) \
	X(bag, struct bag_call)                                       \
	X(bag_backward, struct bag_backward_call)                     \
	STEP_KERNELS(X)                                               \
	SEQUENCE_KERNELS(X)                                           \
	IMAGE_KERNELS(X)

#endif
