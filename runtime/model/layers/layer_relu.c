/* Rectified linear unit: max(x, 0). */
#include "runtime/device/vector.h"
#include "runtime/model/layer.h"

static void relu_forward(const struct layer_call *call)
{
	vector_relu(call->pool, call->out, call->in, call->batch * call->inputs);
}

static void layer_relu_backward(const struct layer_call *call)
{
	vector_relu_backward(call->pool, call->din, call->out, call->dout,
			     call->batch * call->inputs);
}

const struct layer layer_relu = {
	.entry = { .name = "relu", .summary = "rectified linear unit: max(0, x)" },
	.reads_out = true,
	.in_place = true,
	.is_relu = true,
	.critical = 2,
	.forward = relu_forward,
	.backward = layer_relu_backward,
};
