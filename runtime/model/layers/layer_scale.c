/* Multiplication by a constant. */
#include "lib/config/opt.h"
#include "runtime/device/cpu.h"
#include "runtime/device/vector.h"
#include "runtime/model/layer.h"
#include "runtime/model/llama_params.h"

static const struct opt options[] = { { "factor", OPT_REAL, offsetof(struct scale_params, factor),
					"1", "the constant", .min = 1e-6, .max = 1e6 },
				      { 0 } };

static void multiply(const struct layer_call *call, const float *in, float *out)
{
	const struct scale_params *scale = call->params;
	size_t count = call->batch * call->inputs;

	if (out != in)
		vector_copy(call->pool, out, in, count);
	cpu_scale(out, (float)scale->factor, count);
}

static void scale_forward(const struct layer_call *call)
{
	multiply(call, call->in, call->out);
}

static void scale_backward(const struct layer_call *call)
{
	multiply(call, call->dout, call->din);
}

const struct layer layer_scale = {
	.entry = { .name = "scale",
		   .summary = "multiplication by a constant",
		   .options = options,
		   .params_size = sizeof(struct scale_params) },
	.in_place = true,
	.forward = scale_forward,
	.backward = scale_backward,
};
