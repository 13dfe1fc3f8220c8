/* Operations on device arrays of float32 or bfloat16 that several layers share. */
#ifndef DSTRAIN_RUNTIME_GPU_ARRAY_H
#define DSTRAIN_RUNTIME_GPU_ARRAY_H

#include "runtime/gpu/gpu.h"

/* Kernels do not write to their inputs, so dropping const is safe. */
static inline struct gpu_array gpu_array(const void *at, bool bf16)
{
	return (struct gpu_array){ (void *)(uintptr_t)at, bf16 };
}

static inline size_t gpu_element_bytes(bool bf16)
{
	return bf16 ? sizeof(uint16_t) : sizeof(float);
}

/* Launches one thread per GPU_QUAD elements. */
void gpu_launch_quads(struct gpu *gpu, enum gpu_kernel kernel, uint64_t count, const void *call);
/* Copies `count` elements, converting them if the types differ. */
void gpu_convert(struct gpu *gpu, struct gpu_array to, struct gpu_array from, uint64_t count);
/* Clears dy where y is not positive. */
void gpu_relu_backward(struct gpu *gpu, struct gpu_array dy, struct gpu_array y, uint64_t count);
/* Column sums; see struct sum_rows_call. A stride of 0 means contiguous rows. */
void gpu_sum_rows(struct gpu *gpu, struct sum_rows_call call);
void gpu_cross_entropy(struct gpu *gpu, size_t rows, const struct cross_entropy_call *call);

#endif
