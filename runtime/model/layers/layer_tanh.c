/* Hyperbolic tangent. */
#include "runtime/device/kernels.h"
#include "runtime/device/vector.h"
#include "runtime/model/layer.h"

static void tanh_forward(const struct layer_call *call)
{
	vector_map(call->pool, kernels()->tanh, call->out, call->in, call->batch * call->inputs);
}

static void layer_tanh_backward(const struct layer_call *call)
{
	vector_map_backward(call->pool, kernels()->tanh_backward, call->din, call->out, call->dout,
			    call->batch * call->inputs);
}

const struct layer layer_tanh = {
	.entry = { .name = "tanh", .summary = "hyperbolic tangent, between -1 and 1" },
	.reads_out = true,
	.in_place = true,
	.critical = 1,
	.forward = tanh_forward,
	.backward = layer_tanh_backward,
};
