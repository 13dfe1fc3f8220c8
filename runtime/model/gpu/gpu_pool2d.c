/* Pooling layers on a GPU. */
#include "runtime/model/gpu/gpu_image.h"
#include "runtime/model/gpu_layer.h"
#include "runtime/model/layer_params.h"

/* `count`: the elements of `to`. */
static void run(const struct layer_call *call, enum gpu_kernel kernel, const float *from, float *to,
		size_t count)
{
	const struct pool2d_params *pool = call->params;
	size_t stride = pool->stride ? pool->stride : pool->kernel;

	gpu_launch_each(
		call->gpu, kernel, (uint64_t)call->batch * count,
		&(struct window_call){
			.from = from,
			.to = to,
			.which = call->plan->scratch_bytes ? call->scratch : NULL,
			.window = gpu_image_window(call, pool->kernel, stride, pool->padding),
			.samples = (uint32_t)call->batch,
			.channels = (uint32_t)call->input->dim[0] });
}

#define POOL(layer, kernel)                                                        \
	static void layer##_forward(const struct layer_call *call)                 \
	{                                                                          \
		run(call, GPU_##kernel, call->in, call->out, call->outputs);       \
	}                                                                          \
	static void layer##_backward(const struct layer_call *call)                \
	{                                                                          \
		run(call, GPU_pool_backward, call->dout, call->din, call->inputs); \
	}                                                                          \
	const struct gpu_layer gpu_layer_##layer = { .name = #layer,               \
						     .forward = layer##_forward,   \
						     .backward = layer##_backward };

POOL(max_pool2d, max_pool)
POOL(avg_pool2d, avg_pool)

static void global_avg_pool_forward(const struct layer_call *call)
{
	size_t planes = call->batch * call->outputs, area = call->inputs / call->outputs;

	gpu_launch_planes(call->gpu, GPU_sum_planes, planes, area,
			  &(struct sum_planes_call){ .sum = call->out,
						     .x = call->in,
						     .samples = 1,
						     .channels = (uint32_t)planes,
						     .inner = (uint32_t)area,
						     .scale = 1 / (float)area });
}

static void global_avg_pool_backward(const struct layer_call *call)
{
	uint64_t count = (uint64_t)call->batch * call->inputs;
	size_t area = call->inputs / call->outputs;

	gpu_launch_each(call->gpu, GPU_spread, count,
			&(struct spread_call){ .to = call->din,
					       .from = call->dout,
					       .count = count,
					       .inner = (uint32_t)area,
					       .scale = 1 / (float)area });
}

const struct gpu_layer gpu_layer_global_avg_pool = { .name = "global_avg_pool",
						     .forward = global_avg_pool_forward,
						     .backward = global_avg_pool_backward };
