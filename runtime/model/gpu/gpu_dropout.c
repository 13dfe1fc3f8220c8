/* Dropout on a GPU: both passes draw the same random numbers instead of keeping the choice. */
#include "runtime/gpu/gpu.h"
#include "runtime/model/gpu_layer.h"
#include "runtime/model/layer_params.h"

static void plan_dropout(const void *params, const struct shape *input, const struct model_env *env,
			 struct layer_plan *plan)
{
	(void)params;
	(void)input;
	(void)env;
	plan->scratch_bytes = 0;
}

static void apply(const struct layer_call *call, struct gpu_array from, struct gpu_array to)
{
	const struct dropout_params *dropout = call->params;
	uint64_t pairs = (call->inputs + 1) / 2;

	if (!call->training) {
		gpu_convert(call->gpu, to, from, call->batch * call->inputs);
		return;
	}
	gpu_launch_each(call->gpu, GPU_dropout, call->batch * pairs,
			&(struct dropout_call){ .y = to,
						.x = from,
						.seed = call->rng.seed,
						.stream = call->rng.stream,
						.first = call->first,
						.draws = (shape_count(&call->plan->output) + 1) / 2,
						.samples = (uint32_t)call->batch,
						.features = (uint32_t)call->inputs,
						.threshold = (uint32_t)(dropout->rate * 0x1p32),
						.scale = (float)(1 / (1 - dropout->rate)) });
}

static void dropout_forward(const struct layer_call *call)
{
	apply(call, gpu_in(call), gpu_out(call));
}

static void dropout_backward(const struct layer_call *call)
{
	apply(call, gpu_dout(call), gpu_din(call));
}

const struct gpu_layer gpu_layer_dropout = { .name = "dropout",
					     .varies = true,
					     .mixed = true,
					     .plan = plan_dropout,
					     .forward = dropout_forward,
					     .backward = dropout_backward };
