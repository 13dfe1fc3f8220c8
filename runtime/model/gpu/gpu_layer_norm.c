/* Layer normalisation on a GPU. */
#include "runtime/device/norm.h"
#include "runtime/gpu/gpu.h"
#include "runtime/model/gpu_layer.h"

enum { WEIGHT, BIAS };

static void plan_norm(const void *params, const struct shape *input, const struct model_env *env,
		      struct layer_plan *plan)
{
	(void)params;
	(void)input;
	(void)env;
	plan->kept_bytes = 0;
}

static void layer_norm_forward(const struct layer_call *call, const float *in, float *out)
{
	size_t width = call->input->dim[call->input->rank - 1];
	size_t rows = call->batch * (call->inputs / width);

	gpu_launch_warps(call->gpu, GPU_layer_norm, rows,
			 &(struct layer_norm_call){ .x = in,
						    .weight = call->weight[WEIGHT],
						    .bias = call->weight[BIAS],
						    .y = out,
						    .stats = call->scratch,
						    .rows = (uint32_t)rows,
						    .width = (uint32_t)width,
						    .epsilon = LAYER_NORM_EPSILON });
}

static void layer_norm_backward(const struct layer_call *call, const float *in, const float *out,
				float *dout, float *din)
{
	enum { COLUMNS = 32 }; /* of a block */
	size_t width = call->input->dim[call->input->rank - 1];
	size_t rows = call->batch * (call->inputs / width);
	uint32_t grid[] = { (uint32_t)((width + COLUMNS - 1) / COLUMNS), 1, 1 };
	const struct layer_norm_backward_call norm = { .x = in,
						       .weight = call->weight[WEIGHT],
						       .stats = call->scratch,
						       .dy = dout,
						       .dx = din,
						       .dweight = call->grad[WEIGHT],
						       .dbias = call->grad[BIAS],
						       .rows = (uint32_t)rows,
						       .width = (uint32_t)width };

	(void)out;
	gpu_launch(call->gpu, GPU_layer_norm_grads, grid, LAYER_NORM_THREADS, &norm);
	if (din)
		gpu_launch_warps(call->gpu, GPU_layer_norm_backward, rows, &norm);
}

const struct gpu_layer gpu_layer_layer_norm = { .name = "layer_norm",
						.plan = plan_norm,
						.forward = layer_norm_forward,
						.backward = layer_norm_backward };
