/* Mean or sum of embeddings on a GPU. */
#include "runtime/gpu/gpu.h"
#include "runtime/model/gpu_layer.h"
#include "runtime/model/layer_params.h"

static bool is_mean(const struct layer_call *call)
{
	const struct embedding_bag_params *bag = call->params;

	return bag->mode == BAG_MEAN;
}

static void embedding_bag_forward(const struct layer_call *call)
{
	gpu_launch_each(call->gpu, GPU_bag, (uint64_t)call->batch * call->outputs,
			&(struct bag_call){ .rows = *call->device_rows,
					    .weight = call->weight[0],
					    .out = call->out,
					    .count = (uint32_t)call->batch,
					    .width = (uint32_t)call->outputs,
					    .mean = is_mean(call) });
}

static void embedding_bag_backward(const struct layer_call *call)
{
	if (!call->accumulate)
		gpu_clear(call->gpu, call->grad[0], call->inputs * call->outputs * sizeof(float));
	gpu_launch_each(call->gpu, GPU_bag_backward, call->outputs,
			&(struct bag_backward_call){ .rows = *call->device_rows,
						     .dout = call->dout,
						     .grad = call->grad[0],
						     .count = (uint32_t)call->batch,
						     .width = (uint32_t)call->outputs,
						     .mean = is_mean(call) });
}

const struct gpu_layer gpu_layer_embedding_bag = { .name = "embedding_bag",
						   .forward = embedding_bag_forward,
						   .backward = embedding_bag_backward };
