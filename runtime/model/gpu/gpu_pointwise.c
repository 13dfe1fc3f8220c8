/* Activation functions, flatten, scale and add on a GPU. */
#include "runtime/gpu/gpu.h"
#include "runtime/model/gpu_layer.h"
#include "runtime/model/layer_params.h"
#include "runtime/model/llama_params.h"

static void map(const struct layer_call *call, enum map_function function)
{
	uint64_t count = (uint64_t)call->batch * call->inputs;

	gpu_launch_quads(call->gpu, GPU_map, count,
			 &(struct map_call){ .y = gpu_out(call),
					     .x = gpu_in(call),
					     .count = count,
					     .function = function });
}

/* `x`: the layer's result or its input, as struct map_backward_call says. */
static void map_backward(const struct layer_call *call, enum map_function function,
			 struct gpu_array x)
{
	uint64_t count = (uint64_t)call->batch * call->inputs;

	gpu_launch_quads(call->gpu, GPU_map_backward, count,
			 &(struct map_backward_call){ .dx = gpu_din(call),
						      .x = x,
						      .dy = gpu_dout(call),
						      .count = count,
						      .function = function });
}

#define ACTIVATION(layer, of, x)                                                 \
	static void layer##_forward(const struct layer_call *call)               \
	{                                                                        \
		map(call, of);                                                   \
	}                                                                        \
	static void layer##_backward(const struct layer_call *call)              \
	{                                                                        \
		map_backward(call, of, gpu_##x(call));                           \
	}                                                                        \
	const struct gpu_layer gpu_layer_##layer = { .name = #layer,             \
						     .mixed = true,              \
						     .forward = layer##_forward, \
						     .backward = layer##_backward };

static enum map_function gelu_of(const struct layer_call *call)
{
	const struct gelu_params *gelu = call->params;

	return gelu->approximate > 0 ? MAP_GELU_TANH : MAP_GELU;
}

ACTIVATION(relu, MAP_RELU, out)
ACTIVATION(sigmoid, MAP_SIGMOID, out)
ACTIVATION(tanh, MAP_TANH, out)
ACTIVATION(gelu, gelu_of(call), in)

static void flatten_forward(const struct layer_call *call)
{
	gpu_copy(call->gpu, call->out, call->in, call->batch * call->inputs * sizeof(*call->out));
}

static void flatten_backward(const struct layer_call *call)
{
	gpu_copy(call->gpu, call->din, call->dout, call->batch * call->inputs * sizeof(*call->din));
}

const struct gpu_layer gpu_layer_flatten = { .name = "flatten",
					     .forward = flatten_forward,
					     .backward = flatten_backward };

static void multiply(const struct layer_call *call, const float *in, float *out)
{
	const struct scale_params *scale = call->params;
	size_t count = call->batch * call->inputs;

	gpu_copy(call->gpu, out, in, count * sizeof(*out));
	gpu_launch_each(call->gpu, GPU_scale, count,
			&(struct scale_call){ out, count, (float)scale->factor });
}

static void scale_forward(const struct layer_call *call)
{
	multiply(call, call->in, call->out);
}

static void scale_backward(const struct layer_call *call)
{
	multiply(call, call->dout, call->din);
}

const struct gpu_layer gpu_layer_scale = { .name = "scale",
					   .forward = scale_forward,
					   .backward = scale_backward };

static void add_forward(const struct layer_call *call)
{
	uint64_t count = (uint64_t)call->batch * call->inputs;

	gpu_launch_quads(call->gpu, GPU_sum, count,
			 &(struct sum_call){ .y = call->out,
					     .x = call->in,
					     .z = call->in2,
					     .count = count,
					     .relu = call->relu,
					     .z_bf16 = call->in2_bf16 });
}

static void add_backward(const struct layer_call *call)
{
	size_t count = call->batch * call->inputs;

	if (call->relu)
		gpu_relu_backward(call->gpu, gpu_dout(call), gpu_out(call), count);
	if (call->din2)
		gpu_convert(call->gpu, gpu_array(call->din2, call->in2_bf16), gpu_dout(call),
			    count);
	if (call->din)
		gpu_copy(call->gpu, call->din, call->dout, count * sizeof(*call->dout));
}

const struct gpu_layer gpu_layer_add = { .name = "add",
					 .mixed = true, /* only the second input */
					 .forward = add_forward,
					 .backward = add_backward };
