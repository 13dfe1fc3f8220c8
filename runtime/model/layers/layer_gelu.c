/* Gaussian error linear unit: x times the normal distribution function of x. */
#include "lib/config/opt.h"
#include "runtime/device/kernels.h"
#include "runtime/device/vector.h"
#include "runtime/model/layer.h"
#include "runtime/model/layer_params.h"

static const char *const approximations[] = { "none", "tanh", NULL };

static const struct opt options[] = {
	{ "approximate", OPT_CHOICE, offsetof(struct gelu_params, approximate), "none",
	  "approximation: none, or GPT-2's tanh formula", .choices = approximations },
	{ 0 }
};

static bool by_tanh(const struct layer_call *call)
{
	const struct gelu_params *gelu = call->params;

	return gelu->approximate > 0;
}

static void gelu_forward(const struct layer_call *call)
{
	vector_map(call->pool, by_tanh(call) ? kernels()->gelu_tanh : kernels()->gelu, call->out,
		   call->in, call->batch * call->inputs);
}

static void layer_gelu_backward(const struct layer_call *call)
{
	vector_map_backward(call->pool,
			    by_tanh(call) ? kernels()->gelu_tanh_backward
					  : kernels()->gelu_backward,
			    call->din, call->in, call->dout, call->batch * call->inputs);
}

const struct layer layer_gelu = {
	.entry = { .name = "gelu",
		   .summary = "Gaussian error linear unit",
		   .options = options,
		   .params_size = sizeof(struct gelu_params) },
	.reads_in = true,
	.in_place = true,
	.critical = 2, /* C_W of relu, which gelu approaches away from 0 */
	.forward = gelu_forward,
	.backward = layer_gelu_backward,
};
