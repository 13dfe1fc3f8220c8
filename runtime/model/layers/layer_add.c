/* Sum of two inputs, the end of a residual block. */
#include "runtime/device/vector.h"
#include "runtime/model/layer.h"

static int plan_add(const void *params, const struct shape *input, const struct model_env *env,
		    struct layer_plan *plan, struct error *err)
{
	(void)params;
	(void)env;
	(void)err;
	plan->flops = (double)shape_count(input);
	return 0;
}

static void add_forward(const struct layer_call *call)
{
	vector_sum(call->pool, call->out, call->in, call->in2, call->batch * call->inputs,
		   call->relu);
}

static void layer_add_backward(const struct layer_call *call)
{
	size_t count = call->batch * call->inputs;

	if (call->relu)
		vector_relu_backward(call->pool, call->dout, call->out, call->dout, count);
	if (call->din2)
		vector_copy(call->pool, call->din2, call->dout, count);
	if (call->din && call->din != call->dout)
		vector_copy(call->pool, call->din, call->dout, count);
}

const struct layer layer_add = {
	.entry = { .name = "add", .summary = "sum of two inputs, for `residual` blocks" },
	.in_place = true,
	.joins = true,
	.takes_relu = true,
	.plan = plan_add,
	.forward = add_forward,
	.backward = layer_add_backward,
};
