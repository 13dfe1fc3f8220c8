/* Layer and RMS normalisation on a GPU. */
#include "runtime/model/gpu/gpu_layer_norm.h"

#include "runtime/device/norm.h"
#include "runtime/model/llama_params.h"

enum { WEIGHT, BIAS };

void gpu_normalise_back(const struct layer_call *call, size_t weight,
			const struct layer_norm_call *norm, struct layer_norm_backward_call back)
{
	struct sum_rows_call sums = { .x = back.dy,
				      .input = norm->x,
				      .stats = norm->stats,
				      .sum = norm->bias ? call->grad[weight + BIAS] : NULL,
				      .weighted = call->grad[weight],
				      .rows = norm->rows,
				      .count = norm->width,
				      .add = call->accumulate };

	if (sums.sum || sums.weighted)
		gpu_sum_rows(call->gpu, sums);
	back.x = norm->x;
	back.weight = norm->weight;
	back.stats = norm->stats;
	back.rows = norm->rows;
	back.width = norm->width;
	back.offset = norm->offset;
	back.rms = !norm->bias;
	if (back.dx.at)
		gpu_launch_warps(call->gpu, GPU_layer_norm_backward, back.rows, &back);
}

/* Scratch holds the two statistics of each row. */
static void plan_norm(const void *params, const struct shape *input, const struct model_env *env,
		      struct layer_plan *plan)
{
	(void)params;
	(void)env;
	plan->scratch_bytes = 2 * shape_count(input) / input->dim[input->rank - 1] * sizeof(float);
	plan->kept_bytes = plan->temp_bytes = 0;
}

/* rms_norm is the layer without a bias. */
static struct layer_norm_call norm_of(const struct layer_call *call)
{
	const struct rms_norm_params *rms = call->plan->tensors > BIAS ? NULL : call->params;
	size_t width = call->input->dim[call->input->rank - 1];

	return (struct layer_norm_call){ .x = gpu_in(call),
					 .weight = call->weight[WEIGHT],
					 .bias = rms ? NULL : call->weight[BIAS],
					 .stats = call->scratch,
					 .rows = (uint32_t)(call->batch * (call->inputs / width)),
					 .width = (uint32_t)width,
					 .epsilon = rms ? (float)rms->eps : LAYER_NORM_EPSILON,
					 .offset = rms ? (float)rms->offset : 0 };
}

static void layer_norm_forward(const struct layer_call *call)
{
	struct layer_norm_call norm = norm_of(call);

	norm.y = gpu_out(call);
	gpu_launch_warps(call->gpu, GPU_layer_norm, norm.rows, &norm);
}

static void layer_norm_backward(const struct layer_call *call)
{
	struct layer_norm_call norm = norm_of(call);

	gpu_normalise_back(call, WEIGHT, &norm,
			   (struct layer_norm_backward_call){ .dy = gpu_dout(call),
							      .dx = gpu_din(call),
							      .dx_bf16 = call->din_bf16,
							      .add = call->adds_din });
}

const struct gpu_layer gpu_layer_layer_norm = { .name = "layer_norm",
						.mixed = true,
						.accumulates = true,
						.adds_din = true,
						.plan = plan_norm,
						.forward = layer_norm_forward,
						.backward = layer_norm_backward };

const struct gpu_layer gpu_layer_rms_norm = { .name = "rms_norm",
					      .mixed = true,
					      .accumulates = true,
					      .adds_din = true,
					      .plan = plan_norm,
					      .forward = layer_norm_forward,
					      .backward = layer_norm_backward };
