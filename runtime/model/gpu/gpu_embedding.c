/* Embeddings of tokens and positions on a GPU. */
#include "runtime/device/stored.h"
#include "runtime/gpu/gpu.h"
#include "runtime/model/gpu_base.h"
#include "runtime/model/gpu_layer.h"

static void embedding_forward(const struct layer_call *call, const float *in, float *out)
{
	const struct shape *shape = &call->plan->tensor[0].shape;
	const struct stored trainable = { .type = STORED_F32,
					  .rows = shape->dim[0],
					  .columns = shape->dim[1],
					  .bytes = (const void *)call->weight[0] };

	gpu_base_gather(call->gpu, call->plan->tensor[0].frozen ? call->stored[0] : &trainable, in,
			call->batch * call->inputs, out);
}

static void embedding_backward(const struct layer_call *call, const float *in, const float *out,
			       float *dout, float *din)
{
	const struct shape *weight = &call->plan->tensor[0].shape; /* [vocabulary][width] */
	uint32_t width = (uint32_t)weight->dim[1];
	uint32_t grid[] = { (uint32_t)(call->batch * call->inputs),
			    (width + EMBEDDING_THREADS - 1) / EMBEDDING_THREADS, 1 };

	(void)out;
	(void)din;
	if (!call->accumulate)
		gpu_clear(call->gpu, call->grad[0], shape_count(weight) * sizeof(float));
	gpu_launch(call->gpu, GPU_embedding_backward, grid, EMBEDDING_THREADS,
		   &(struct embedding_backward_call){ .tokens = in,
						      .dout = dout,
						      .grad = call->grad[0],
						      .count = (uint64_t)call->batch * call->inputs,
						      .width = width });
}

const struct gpu_layer gpu_layer_embedding = { .name = "embedding",
					       .forward = embedding_forward,
					       .backward = embedding_backward };

static void positional_embedding_forward(const struct layer_call *call, const float *in, float *out)
{
	uint64_t count = (uint64_t)call->batch * call->inputs;

	gpu_launch_each(call->gpu, GPU_add_row, count,
			&(struct add_row_call){ .y = out,
						.x = in,
						.row = call->weight[0],
						.count = count,
						.width = (uint32_t)call->inputs });
}

static void positional_embedding_backward(const struct layer_call *call, const float *in,
					  const float *out, float *dout, float *din)
{
	size_t all = shape_count(&call->plan->tensor[0].shape);

	(void)in;
	(void)out;
	if (!call->accumulate && all > call->inputs) /* positions beyond the context */
		gpu_clear(call->gpu, call->grad[0], all * sizeof(float));
	gpu_sum_rows(call->gpu, (struct sum_rows_call){ .x = gpu_dout(call, dout),
							.sum = call->grad[0],
							.rows = (uint32_t)call->batch,
							.count = (uint32_t)call->inputs,
							.add = call->accumulate });
	if (din)
		gpu_copy(call->gpu, din, dout, call->batch * call->inputs * sizeof(*din));
}

const struct gpu_layer gpu_layer_positional_embedding = { .name = "positional_embedding",
							  .accumulates = true,
							  .forward = positional_embedding_forward,
							  .backward =
								  positional_embedding_backward };
