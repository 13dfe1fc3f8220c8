/* GEMM operands rounded to bfloat16, the fastest input type for tensor cores. */
#ifndef DSTRAIN_RUNTIME_GPU_FACTORS_H
#define DSTRAIN_RUNTIME_GPU_FACTORS_H

#include <stddef.h>

struct gpu;
struct gpu_factors;

enum gpu_factor { GPU_LEFT, GPU_RIGHT, GPU_FACTORS };

struct gpu_factors *gpu_factors_new(struct gpu *gpu);
void gpu_factors_free(struct gpu_factors *factors); /* may be NULL */
/*
 * Queues a rounded copy of `rows` rows of `count` floats, *step floats apart, and sets *step to the
 * copy's stride. The copy is valid until the next call for the same operand. Returns NULL if the
 * GPU is out of memory, which gpu_check reports.
 */
const void *gpu_factors_round(struct gpu_factors *factors, enum gpu_factor which, const float *x,
			      size_t rows, size_t count, size_t *step);

#endif
