/* Fully connected layer on a GPU. */
#include "runtime/gpu/gpu.h"
#include "runtime/model/gpu_layer.h"
#include "runtime/model/layer_params.h"

enum { WEIGHT, BIAS };

/* Rows of all samples, and the numbers of a row. */
struct rows {
	size_t count, inputs, outputs;
};

static struct rows rows_of(const struct layer_call *call)
{
	size_t positions = call->input->rank == 2 ? call->input->dim[0] : 1;

	return (struct rows){ call->batch * positions, call->inputs / positions,
			      call->outputs / positions };
}

static void forward_sparse(const struct layer_call *call, float *out)
{
	const struct linear_params *linear = call->params;

	gpu_launch_warps(
		call->gpu, GPU_sparse_linear, (uint64_t)call->batch * call->outputs,
		&(struct sparse_linear_call){ .rows = *call->device_rows,
					      .weight = call->weight[WEIGHT],
					      .bias = linear->bias ? call->weight[BIAS] : NULL,
					      .out = out,
					      .count = (uint32_t)call->batch,
					      .inputs = (uint32_t)call->inputs,
					      .outputs = (uint32_t)call->outputs,
					      .relu = call->relu });
}

static void backward_sparse(const struct layer_call *call, const float *dout)
{
	gpu_clear(call->gpu, call->grad[WEIGHT], call->inputs * call->outputs * sizeof(float));
	gpu_launch_warps(
		call->gpu, GPU_sparse_linear_backward, call->outputs,
		&(struct sparse_linear_backward_call){ .rows = *call->device_rows,
						       .dout = dout,
						       .grad = call->grad[WEIGHT],
						       .count = (uint32_t)call->batch,
						       .inputs = (uint32_t)call->inputs,
						       .outputs = (uint32_t)call->outputs });
}

static void linear_forward(const struct layer_call *call, const float *in, float *out)
{
	const struct linear_params *linear = call->params;
	struct rows rows = rows_of(call);

	if (call->device_rows) {
		forward_sparse(call, out);
		return;
	}
	gpu_gemm(call->gpu, &(struct gpu_gemm){ .tb = true,
						.m = rows.count,
						.n = rows.outputs,
						.k = rows.inputs,
						.a = in,
						.b = call->weight[WEIGHT],
						.bias = linear->bias ? call->weight[BIAS] : NULL,
						.relu = call->relu,
						.c = out });
}

/* dW = dy^T x, db = the sum of dy over rows, dx = dy W */
static void linear_backward(const struct layer_call *call, const float *in, const float *out,
			    float *dout, float *din)
{
	const struct linear_params *linear = call->params;
	struct rows rows = rows_of(call);
	uint64_t count = (uint64_t)rows.count * rows.outputs;

	if (call->relu)
		gpu_relu_backward(call->gpu, dout, out, dout, count);
	if (call->device_rows)
		backward_sparse(call, dout);
	else
		gpu_gemm(call->gpu, &(struct gpu_gemm){ .ta = true,
							.m = rows.outputs,
							.n = rows.inputs,
							.k = rows.count,
							.a = dout,
							.b = in,
							.c = call->grad[WEIGHT] });
	if (linear->bias)
		gpu_sum_rows(call->gpu, call->grad[BIAS], dout, rows.count, rows.outputs);
	if (din)
		gpu_gemm(call->gpu, &(struct gpu_gemm){ .m = rows.count,
							.n = rows.inputs,
							.k = rows.outputs,
							.a = dout,
							.b = call->weight[WEIGHT],
							.c = din });
}

const struct gpu_layer gpu_layer_linear = { .name = "linear",
					    .forward = linear_forward,
					    .backward = linear_backward };
