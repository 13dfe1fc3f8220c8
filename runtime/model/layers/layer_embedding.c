/* Lookup table of token embeddings. A later linear layer may share its weights. */
#include <stdint.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/slice.h"
#include "lib/config/opt.h"
#include "runtime/device/cpu.h"
#include "runtime/device/kernels.h"
#include "runtime/device/thread_pool.h"
#include "runtime/model/layer.h"
#include "runtime/model/layer_params.h"

static const struct opt options[] = {
	{ "rows", OPT_COUNT, offsetof(struct embedding_params, rows), "0",
	  "vocabulary size; 0: take it from the data", .min = 0, .max = 1 << 24 },
	{ "width", OPT_COUNT, offsetof(struct embedding_params, width), NULL, "embedding size",
	  .min = 1, .max = 65536 },
	{ 0 }
};

static int plan_embedding(const void *params, const struct shape *input,
			  const struct model_env *env, struct layer_plan *plan, struct error *err)
{
	const struct embedding_params *embedding = params;

	if (env->vocabulary == 0)
		return error_set(err, "expects tokens, but the data has numeric features; start "
				      "the model with another layer");
	if (input->rank != 1)
		return error_set(err, "expects a one-dimensional sequence of tokens");
	if (embedding->rows && embedding->rows < env->vocabulary)
		return error_set(err,
				 "'rows' is smaller than the vocabulary (%zu tokens); increase "
				 "'rows', or set it to 0 to use the vocabulary size",
				 env->vocabulary);
	plan->output = (struct shape){ .dim = { input->dim[0], embedding->width }, .rank = 2 };
	plan->tensor[0] = (struct layer_tensor){
		.suffix = "weight",
		.shape = { .dim = { embedding->rows ? embedding->rows : env->vocabulary,
				    embedding->width },
			   .rank = 2 },
		.init = INIT_NORMAL,
		.value = embedding->deviation > 0 ? embedding->deviation : 1,
		.mapped = true,
	};
	plan->tensors = 1;
	return 0;
}

static size_t embedding_width_of(const struct layer_call *call)
{
	return call->outputs / call->inputs;
}

/* Returns the token's row in the trainable tensor, which is the last one, or SIZE_MAX. */
static size_t trainable_row(const struct layer_plan *plan, float token)
{
	for (size_t i = 0; i < plan->token_count; i++)
		if (plan->tokens[i] == (size_t)token)
			return i;
	return plan->tensor[0].frozen ? SIZE_MAX : (size_t)token;
}

static void embedding_gather(void *arg, size_t sample, size_t member)
{
	const struct layer_call *call = arg;
	size_t words = call->inputs, width = embedding_width_of(call);
	const float *in = call->in + sample * words;
	const float *trainable = call->weight[call->plan->tensors - 1];
	float *out = call->out + sample * call->outputs;

	(void)member;
	for (size_t i = 0; i < words; i++) {
		size_t row = trainable_row(call->plan, in[i]);

		if (row == SIZE_MAX)
			kernels()->widen(out + i * width, call->stored[0], (size_t)in[i], 0, width);
		else
			memcpy(out + i * width, trainable + row * width, width * sizeof(*out));
	}
}

static void embedding_forward(const struct layer_call *call)
{
	thread_pool_run(call->pool, call->batch, embedding_gather, (void *)(uintptr_t)call);
}

enum { COLUMNS = 64 };

/* Sums some columns of all rows, so that the order of additions is fixed. */
static void embedding_scatter(void *arg, size_t chunk, size_t member)
{
	const struct layer_call *call = arg;
	size_t width = embedding_width_of(call), at = chunk * COLUMNS;
	size_t columns = width - at < COLUMNS ? width - at : COLUMNS;
	float *grad = call->grad[call->plan->tensors - 1] + at;

	(void)member;
	for (size_t i = 0; i < call->batch * call->inputs; i++) {
		size_t row = trainable_row(call->plan, call->in[i]);

		if (row != SIZE_MAX)
			cpu_add(grad + row * width, call->dout + i * width + at, columns);
	}
}

static void embedding_backward(const struct layer_call *call)
{
	size_t width = embedding_width_of(call), last = call->plan->tensors - 1;

	if (!call->accumulate)
		memset(call->grad[last], 0,
		       shape_count(&call->plan->tensor[last].shape) * sizeof(float));
	thread_pool_run(call->pool, slice_pieces(width, COLUMNS), embedding_scatter,
			(void *)(uintptr_t)call);
}

const struct layer layer_embedding = {
	.entry = { .name = "embedding",
		   .summary = "lookup table of token embeddings",
		   .options = options,
		   .params_size = sizeof(struct embedding_params) },
	.reads_in = true,
	.takes_tokens = true,
	.accumulates = true,
	.plan = plan_embedding,
	.forward = embedding_forward,
	.backward = embedding_backward,
};
