/* Flattens each sample to a vector. */
#include <string.h>

#include "runtime/model/layer.h"

static int plan_flatten(const void *params, const struct shape *input, const struct model_env *env,
			struct layer_plan *plan, struct error *err)
{
	(void)params;
	(void)env;
	(void)err;
	plan->output = (struct shape){ .dim = { shape_count(input) }, .rank = 1 };
	return 0;
}

static void flatten_forward(const struct layer_call *call)
{
	if (call->out != call->in)
		memcpy(call->out, call->in, call->batch * call->inputs * sizeof(*call->out));
}

static void flatten_backward(const struct layer_call *call)
{
	if (call->din != call->dout)
		memcpy(call->din, call->dout, call->batch * call->inputs * sizeof(*call->din));
}

const struct layer layer_flatten = {
	.entry = { .name = "flatten", .summary = "flattens each sample to a vector" },
	.in_place = true,
	.plan = plan_flatten,
	.forward = flatten_forward,
	.backward = flatten_backward,
};
