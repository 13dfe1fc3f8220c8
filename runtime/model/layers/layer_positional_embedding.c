/* Adds a learned position embedding to each position of a sequence. */
#include <string.h>

#include "lib/base/error.h"
#include "runtime/device/kernels.h"
#include "runtime/device/thread_pool.h"
#include "runtime/device/vector.h"
#include "runtime/model/layer.h"
#include "runtime/model/layer_params.h"

static int plan_positions(const void *params, const struct shape *input,
			  const struct model_env *env, struct layer_plan *plan, struct error *err)
{
	const struct position_params *position = params;

	(void)env;
	if (input->rank != 2)
		return error_set(
			err, "expects a sequence of vectors, such as the output of 'embedding'");
	plan->tensor[0] = (struct layer_tensor){
		.suffix = "weight",
		.shape = *input,
		.init = INIT_NORMAL,
		.value = position->deviation > 0 ? position->deviation : 1,
	};
	if (position->rows && position->rows < input->dim[0])
		return error_set(err, "the model has only %zu positions, but data.context is %zu",
				 position->rows, input->dim[0]);
	if (position->rows)
		plan->tensor[0].shape.dim[0] = position->rows;
	plan->tensors = 1;
	return 0;
}

static void add_positions(void *arg, size_t sample, size_t member)
{
	const struct layer_call *call = arg;
	size_t count = call->inputs, width = call->input->dim[1];

	(void)member;
	kernels()->sum(call->out + sample * count, call->in + sample * count,
		       call->weight[0] + call->position * width, count, false);
}

static void positional_embedding_forward(const struct layer_call *call)
{
	thread_pool_run(call->pool, call->batch, add_positions, (void *)(uintptr_t)call);
}

static void positional_embedding_backward(const struct layer_call *call)
{
	size_t count = call->inputs, unused = shape_count(&call->plan->tensor[0].shape) - count;

	if (call->grad[0]) {
		vector_sum_rows(call->pool, call->grad[0], call->dout, call->batch, count);
		memset(call->grad[0] + count, 0, unused * sizeof(float));
	}
	if (call->din && call->din != call->dout)
		vector_copy(call->pool, call->din, call->dout, call->batch * count);
}

const struct layer layer_positional_embedding = {
	.entry = { .name = "positional_embedding",
		   .summary = "adds a learned position embedding",
		   .params_size = sizeof(struct position_params) },
	.in_place = true,
	.plan = plan_positions,
	.forward = positional_embedding_forward,
	.backward = positional_embedding_backward,
};
