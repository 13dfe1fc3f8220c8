/* Mean of each channel. */
#include "runtime/device/kernels.h"
#include "runtime/model/layer.h"
#include "runtime/model/layers/image.h"

static int plan_global_avg_pool(const void *params, const struct shape *input,
				const struct model_env *env, struct layer_plan *plan,
				struct error *err)
{
	(void)params;
	(void)env;
	plan->output = (struct shape){ .dim = { input->dim[0] }, .rank = 1 };
	plan->flops = (double)shape_count(input);
	return image_check(input, err);
}

static void global_avg_pool_forward(const struct layer_call *call)
{
	size_t area = call->inputs / call->outputs;

	for (size_t i = 0; i < call->batch * call->outputs; i++) {
		float squares;

		kernels()->plane_moments(call->in + i * area, area, &call->out[i], &squares);
	}
}

static void global_avg_pool_backward(const struct layer_call *call)
{
	size_t area = call->inputs / call->outputs;

	for (size_t i = 0; i < call->batch * call->outputs; i++)
		for (size_t j = 0; j < area; j++)
			call->din[i * area + j] = call->dout[i] / (float)area;
}

const struct layer layer_global_avg_pool = {
	.entry = { .name = "global_avg_pool",
		   .summary = "global average pooling over each channel" },
	.plan = plan_global_avg_pool,
	.forward = global_avg_pool_forward,
	.backward = global_avg_pool_backward,
};
