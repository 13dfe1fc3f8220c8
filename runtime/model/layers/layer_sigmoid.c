/* Logistic function: 1 / (1 + exp(-x)). */
#include "runtime/device/kernels.h"
#include "runtime/device/vector.h"
#include "runtime/model/layer.h"

static void sigmoid_forward(const struct layer_call *call)
{
	vector_map(call->pool, kernels()->sigmoid, call->out, call->in, call->batch * call->inputs);
}

static void layer_sigmoid_backward(const struct layer_call *call)
{
	vector_map_backward(call->pool, kernels()->sigmoid_backward, call->din, call->out,
			    call->dout, call->batch * call->inputs);
}

const struct layer layer_sigmoid = {
	.entry = { .name = "sigmoid", .summary = "logistic function, between 0 and 1" },
	.reads_out = true,
	.in_place = true,
	.critical = 1, /* sigmoid has no critical point */
	.forward = sigmoid_forward,
	.backward = layer_sigmoid_backward,
};
