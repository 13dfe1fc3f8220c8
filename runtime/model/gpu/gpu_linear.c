/* Fully connected layer on a GPU. */
#include "runtime/model/gpu/gpu_projection.h"
#include "runtime/model/layer_params.h"

enum { WEIGHT, BIAS };

static struct projection projection_of(const struct layer_call *call)
{
	const struct linear_params *linear = call->params;
	size_t positions = call->input->rank == 2 ? call->input->dim[0] : 1;

	return (struct projection){ .call = call,
				    .weight = WEIGHT,
				    .bias = linear->bias ? BIAS : PROJECTION_NO_BIAS,
				    .rows = call->batch * positions,
				    .out_step = call->stride,
				    .relu = call->relu };
}

static void forward_sparse(const struct layer_call *call)
{
	const struct linear_params *linear = call->params;

	gpu_launch_warps(
		call->gpu, GPU_sparse_linear, (uint64_t)call->batch * call->outputs,
		&(struct sparse_linear_call){ .rows = *call->device_rows,
					      .weight = call->weight[WEIGHT],
					      .bias = linear->bias ? call->weight[BIAS] : NULL,
					      .out = call->out,
					      .count = (uint32_t)call->batch,
					      .inputs = (uint32_t)call->inputs,
					      .outputs = (uint32_t)call->outputs,
					      .relu = call->relu });
}

static void backward_sparse(const struct layer_call *call)
{
	if (!call->accumulate)
		gpu_clear(call->gpu, call->grad[WEIGHT],
			  call->inputs * call->outputs * sizeof(float));
	gpu_launch_warps(
		call->gpu, GPU_sparse_linear_backward, call->outputs,
		&(struct sparse_linear_backward_call){ .rows = *call->device_rows,
						       .dout = call->dout,
						       .grad = call->grad[WEIGHT],
						       .count = (uint32_t)call->batch,
						       .inputs = (uint32_t)call->inputs,
						       .outputs = (uint32_t)call->outputs });
}

static void linear_forward(const struct layer_call *call)
{
	if (call->device_rows)
		forward_sparse(call);
	else
		gpu_project(projection_of(call), gpu_in(call), gpu_out(call), call->residual);
}

static void linear_backward(const struct layer_call *call)
{
	struct projection p = projection_of(call);

	if (call->relu)
		gpu_relu_backward(call->gpu, gpu_dout(call), gpu_out(call),
				  call->batch * call->outputs);
	if (call->device_rows) {
		backward_sparse(call);
		gpu_project_bias(p, gpu_dout(call));
	} else {
		gpu_project_back(p, gpu_in(call), gpu_dout(call), gpu_din(call));
	}
}

const struct gpu_layer gpu_layer_linear = { .name = "linear",
					    .mixed = true,
					    .pads = true,
					    .accumulates = true,
					    .adds_residual = true,
					    .forward = linear_forward,
					    .backward = linear_backward };
