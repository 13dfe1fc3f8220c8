/* Embeddings of tokens and positions on a GPU. */
#include "runtime/device/stored.h"
#include "runtime/gpu/gpu.h"
#include "runtime/model/gpu_base.h"
#include "runtime/model/gpu_layer.h"

/* Runs a kernel for each token with a trainable row. `rows` are those rows or their gradients. */
static void launch_token_rows(const struct layer_call *call, enum gpu_kernel kernel, float *x,
			      const float *rows)
{
	uint32_t width = (uint32_t)call->plan->tensor[0].shape.dim[1];
	uint32_t count = (uint32_t)(call->batch * call->inputs);

	for (size_t i = 0; i < call->plan->token_count; i++)
		gpu_launch_each(
			call->gpu, kernel,
			kernel == GPU_token_row ? (uint64_t)count * width : width,
			&(struct token_row_call){ .tokens = call->in,
						  .x = x,
						  .row = (float *)(uintptr_t)(rows + i * width),
						  .token = (uint32_t)call->plan->tokens[i],
						  .rows = count,
						  .width = width });
}

static void embedding_forward(const struct layer_call *call)
{
	const struct shape *shape = &call->plan->tensor[0].shape;
	const struct stored trainable = { .type = STORED_F32,
					  .rows = shape->dim[0],
					  .columns = shape->dim[1],
					  .bytes = (const void *)call->weight[0] };

	gpu_base_gather(call->gpu, call->plan->tensor[0].frozen ? call->stored[0] : &trainable,
			call->in, call->batch * call->inputs, call->out);
	if (call->plan->token_count)
		launch_token_rows(call, GPU_token_row, call->out, call->weight[TOKEN_ROWS]);
}

static void embedding_backward(const struct layer_call *call)
{
	size_t last = call->plan->tensors - 1; /* the trainable one */
	const struct shape *weight = &call->plan->tensor[last].shape;
	uint32_t width = (uint32_t)weight->dim[1];
	uint32_t grid[] = { (uint32_t)(call->batch * call->inputs),
			    (width + EMBEDDING_THREADS - 1) / EMBEDDING_THREADS, 1 };

	if (!call->accumulate)
		gpu_clear(call->gpu, call->grad[last], shape_count(weight) * sizeof(float));
	if (call->plan->token_count) {
		launch_token_rows(call, GPU_token_row_backward, call->dout, call->grad[last]);
		return;
	}
	gpu_launch(call->gpu, GPU_embedding_backward, grid, EMBEDDING_THREADS,
		   &(struct embedding_backward_call){ .tokens = call->in,
						      .dout = call->dout,
						      .grad = call->grad[0],
						      .count = (uint64_t)call->batch * call->inputs,
						      .width = width });
}

const struct gpu_layer gpu_layer_embedding = { .name = "embedding",
					       .forward = embedding_forward,
					       .backward = embedding_backward };

static void positional_embedding_forward(const struct layer_call *call)
{
	uint64_t count = (uint64_t)call->batch * call->inputs;

	gpu_launch_each(call->gpu, GPU_add_row, count,
			&(struct add_row_call){ .y = call->out,
						.x = call->in,
						.row = call->weight[0],
						.count = count,
						.width = (uint32_t)call->inputs });
}

static void positional_embedding_backward(const struct layer_call *call)
{
	size_t all = shape_count(&call->plan->tensor[0].shape);

	if (call->grad[0] && !call->accumulate && all > call->inputs) /* beyond the context */
		gpu_clear(call->gpu, call->grad[0], all * sizeof(float));
	if (call->grad[0])
		gpu_sum_rows(call->gpu, (struct sum_rows_call){ .x = gpu_dout(call),
								.sum = call->grad[0],
								.rows = (uint32_t)call->batch,
								.count = (uint32_t)call->inputs,
								.add = call->accumulate });
	if (call->din)
		gpu_copy(call->gpu, call->din, call->dout,
			 call->batch * call->inputs * sizeof(*call->din));
}

const struct gpu_layer gpu_layer_positional_embedding = { .name = "positional_embedding",
							  .accumulates = true,
							  .forward = positional_embedding_forward,
							  .backward =
								  positional_embedding_backward };
