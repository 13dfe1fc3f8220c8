/* Code shared by the GPU image layers. */
#ifndef DSTRAIN_RUNTIME_MODEL_GPU_GPU_IMAGE_H
#define DSTRAIN_RUNTIME_MODEL_GPU_GPU_IMAGE_H

#include "runtime/gpu/gpu.h"
#include "runtime/model/layer.h"

static inline struct image_window gpu_image_window(const struct layer_call *call, size_t kernel,
						   size_t stride, size_t padding)
{
	return (struct image_window){ .kernel = (uint32_t)kernel,
				      .stride = (uint32_t)stride,
				      .padding = (uint32_t)padding,
				      .height = (uint32_t)call->input->dim[1],
				      .width = (uint32_t)call->input->dim[2],
				      .out_height = (uint32_t)call->output->dim[1],
				      .out_width = (uint32_t)call->output->dim[2] };
}

/* Launches one block per plane, with one thread for about every four of its `count` values. */
static inline void gpu_launch_planes(struct gpu *gpu, enum gpu_kernel kernel, uint64_t planes,
				     uint64_t count, const void *call)
{
	enum { WARP = 32, EACH = 4, MOST = 1024 };
	uint64_t threads = (count / EACH + WARP - 1) / WARP * WARP;
	uint32_t grid[] = { (uint32_t)planes, 1, 1 };

	threads = threads < WARP ? WARP : threads > MOST ? MOST : threads;
	gpu_launch(gpu, kernel, grid, (uint32_t)threads, call);
}

#endif
