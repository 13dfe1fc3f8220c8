/*
 * Fully connected layer: y = x W^T + b, over the last dimension of a sequence
 * [positions][channels], over all features of other data. The weight may be shared with an
 * embedding.
 */
#include <string.h>

#include "lib/base/error.h"
#include "lib/config/opt.h"
#include "runtime/device/vector.h"
#include "runtime/model/layer.h"
#include "runtime/model/layer_params.h"
#include "runtime/model/projection.h"

enum { WEIGHT, BIAS };

static const struct opt options[] = {
	{ "outputs", OPT_COUNT, offsetof(struct linear_params, outputs), "0",
	  "number of output features; 0: one per class, or one for regression", .min = 0,
	  .max = 1 << 24 },
	{ "bias", OPT_BOOL, offsetof(struct linear_params, bias), "yes", "add a learnable bias" },
	{ "tie", OPT_TEXT, offsetof(struct linear_params, tie), "",
	  "weight tying: name of an earlier layer's tensor to use as the weight" },
	{ 0 }
};

/* Number of rows of one sample. */
static size_t positions(const struct shape *input)
{
	return input->rank == 2 ? input->dim[0] : 1;
}

static int plan_linear(const void *params, const struct shape *input, const struct model_env *env,
		       struct layer_plan *plan, struct error *err)
{
	const struct linear_params *linear = params;
	size_t outputs = linear->outputs ? linear->outputs : env->classes ? env->classes : 1;
	size_t inputs = shape_count(input) / positions(input);

	(void)err;
	if (linear->split == PROJECTION_BY_INPUTS && env->part.members > 1)
		inputs *= env->part.members; /* the input is already a slice */
	plan->tensor[WEIGHT] = projection_weight("weight", outputs, inputs, linear->deviation);
	plan->tensor[BIAS] = projection_bias("bias", outputs, inputs, linear->deviation);
	plan->tensors = linear->bias ? 2 : 1;
	for (size_t i = 0; i < plan->tensors; i++)
		projection_split(plan, i, (enum projection_split)linear->split, &env->part);
	outputs = plan->tensor[WEIGHT].shape.dim[0];
	plan->output = (struct shape){ .dim = { outputs }, .rank = 1 };
	if (input->rank == 2)
		plan->output = (struct shape){ .dim = { input->dim[0], outputs }, .rank = 2 };
	plan->tied = linear->tie;
	plan->flops = 2.0 * (double)(shape_count(input) * outputs);
	return 0;
}

static struct projection linear_projection(const struct layer_call *call)
{
	const struct linear_params *linear = call->params;

	return (struct projection){ .call = call,
				    .weight = WEIGHT,
				    .bias = linear->bias ? BIAS : PROJECTION_NO_BIAS,
				    .rows = call->batch * positions(call->input),
				    .relu = call->relu };
}

static const float *bias_of(const struct layer_call *call)
{
	const struct linear_params *linear = call->params;

	return linear->bias ? call->weight[BIAS] : NULL;
}

static void forward_sparse(const struct layer_call *call)
{
	const float *bias = bias_of(call);

	for (size_t i = 0; i < call->batch; i++) {
		const struct sparse_row *row = &call->rows[i];

		for (size_t o = 0; o < call->outputs; o++) {
			const float *w = call->weight[WEIGHT] + o * call->inputs;
			float sum = bias ? bias[o] : 0;

			for (size_t k = 0; k < row->count; k++)
				sum += row->value[k] * w[row->index[k]];
			call->out[i * call->outputs + o] = sum;
		}
	}
	if (call->relu)
		vector_relu(call->pool, call->out, call->out, call->batch * call->outputs);
}

static void linear_forward(const struct layer_call *call)
{
	if (call->rows)
		forward_sparse(call);
	else
		projection_forward(linear_projection(call), call->in, call->out);
}

static void backward_sparse(const struct layer_call *call)
{
	float *grad = call->grad[WEIGHT];

	memset(grad, 0, call->inputs * call->outputs * sizeof(*grad));
	for (size_t i = 0; i < call->batch; i++) {
		const struct sparse_row *row = &call->rows[i];

		for (size_t o = 0; o < call->outputs; o++) {
			float gradient = call->dout[i * call->outputs + o];
			float *g = grad + o * call->inputs;

			for (size_t k = 0; k < row->count; k++)
				g[row->index[k]] += gradient * row->value[k];
		}
	}
	if (bias_of(call))
		vector_sum_rows(call->pool, call->grad[BIAS], call->dout, call->batch,
				call->outputs);
}

static void linear_backward(const struct layer_call *call)
{
	if (call->relu)
		vector_relu_backward(call->pool, call->dout, call->out, call->dout,
				     call->batch * call->outputs);
	if (call->rows)
		backward_sparse(call);
	else
		projection_backward(linear_projection(call), call->in, call->dout, call->din);
}

const struct layer layer_linear = {
	.entry = { .name = "linear",
		   .summary = "fully connected layer",
		   .options = options,
		   .params_size = sizeof(struct linear_params) },
	.reads_in = true,
	.adds_grad = true,
	.takes_sparse = true,
	.takes_relu = true,
	.plan = plan_linear,
	.forward = linear_forward,
	.backward = linear_backward,
};
