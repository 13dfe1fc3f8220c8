/*
 * Two-dimensional convolution on a GPU: products with the columns of im2col, for as many samples at
 * a time as temp memory holds. Of C input and O output channels and P windows of n samples, columns
 * are [C][kernel][kernel][n][P] and outputs, or their gradients, [O][n][P].
 */
#include "runtime/model/gpu/gpu_image.h"
#include "runtime/model/gpu_layer.h"
#include "runtime/model/layer_params.h"

enum { WEIGHT, BIAS };

/* Room memory of one sample. */
static size_t sample_bytes(const struct conv2d_params *conv, const struct shape *input,
			   const struct shape *output)
{
	size_t column = input->dim[0] * conv->kernel * conv->kernel;

	return output->dim[1] * output->dim[2] * (column + output->dim[0]) * sizeof(float);
}

static void conv2d_plan(const void *params, const struct shape *input, const struct model_env *env,
			struct layer_plan *plan)
{
	enum { ROOM = 32 << 20 }; /* columns stay in the cache of large GPUs, and fill these */
	size_t each = sample_bytes(params, input, &plan->output), samples = ROOM / each;

	samples = samples < env->max_batch ? samples : env->max_batch;
	plan->temp_bytes = (samples ? samples : 1) * each;
	plan->workspace_bytes = 0;
}

/* Samples that are computed at a time. */
struct chunk {
	const struct layer_call *call;
	const struct conv2d_params *conv;
	size_t first, count, windows; /* windows of all `count` samples */
	float *columns, *results;
};

/* Moves to the next chunk; `chunk` is zeroed but for `call` before the first. False: there is none.
 */
static bool next_chunk(struct chunk *chunk)
{
	const struct layer_call *call = chunk->call;
	const struct shape *output = call->output;
	size_t most, left;

	chunk->conv = call->params;
	chunk->first += chunk->count;
	left = call->batch - chunk->first;
	most = call->plan->temp_bytes / sample_bytes(chunk->conv, call->input, output);
	chunk->count = left < most ? left : most;
	chunk->windows = chunk->count * output->dim[1] * output->dim[2];
	chunk->results = call->temp;
	chunk->columns = chunk->results + chunk->count * call->outputs;
	return chunk->count > 0;
}

/* `from` and `to`: the first sample of the chunk, or its columns. */
static void move_columns(const struct chunk *chunk, enum gpu_kernel kernel, uint64_t threads,
			 const float *from, float *to)
{
	const struct conv2d_params *conv = chunk->conv;

	gpu_launch_each(
		chunk->call->gpu, kernel, threads,
		&(struct window_call){ .from = from,
				       .to = to,
				       .window = gpu_image_window(chunk->call, conv->kernel,
								  conv->stride, conv->padding),
				       .samples = (uint32_t)chunk->count,
				       .channels = (uint32_t)chunk->call->input->dim[0] });
}

static void load_columns(const struct chunk *chunk, const float *in)
{
	move_columns(chunk, GPU_im2col, (uint64_t)chunk->call->input->dim[0] * chunk->windows,
		     in + chunk->first * chunk->call->inputs, chunk->columns);
}

/* The matrices of one group: weights or their gradient [m][k], columns [k][n], results [m][n]. */
struct group {
	size_t m, n, k, weight;
	float *columns, *results;
};

static struct group group_of(const struct chunk *chunk, size_t i)
{
	const struct conv2d_params *conv = chunk->conv;
	struct group group = { .m = conv->channels / conv->groups,
			       .n = chunk->windows,
			       .k = chunk->call->input->dim[0] / conv->groups * conv->kernel *
				    conv->kernel };

	group.weight = i * group.m * group.k;
	group.columns = chunk->columns + i * group.k * group.n;
	group.results = chunk->results + i * group.m * group.n;
	return group;
}

static void conv2d_forward(const struct layer_call *call)
{
	const struct conv2d_params *conv = call->params;

	for (struct chunk chunk = { .call = call }; next_chunk(&chunk);) {
		load_columns(&chunk, call->in);
		for (size_t i = 0; i < conv->groups; i++) {
			struct group group = group_of(&chunk, i);

			gpu_gemm(call->gpu,
				 &(struct gpu_gemm){ .m = group.m,
						     .n = group.n,
						     .k = group.k,
						     .a = call->weight[WEIGHT] + group.weight,
						     .b = group.columns,
						     .c = group.results });
		}
		gpu_launch_each(
			call->gpu, GPU_swap, (uint64_t)chunk.count * call->outputs,
			&(struct swap_call){ .to = call->out + chunk.first * call->outputs,
					     .from = chunk.results,
					     .bias = conv->bias ? call->weight[BIAS] : NULL,
					     .rows = (uint32_t)conv->channels,
					     .columns = (uint32_t)chunk.count,
					     .inner = (uint32_t)(chunk.windows / chunk.count),
					     .relu = call->relu });
	}
}

/* dW += dy x^T, and dx = W^T dy in place of x, if wanted. */
static void multiply_back(const struct chunk *chunk, bool wants_din)
{
	const struct layer_call *call = chunk->call;

	for (size_t i = 0; i < chunk->conv->groups; i++) {
		struct group group = group_of(chunk, i);

		gpu_gemm(call->gpu, &(struct gpu_gemm){ .tb = true,
							.m = group.m,
							.n = group.k,
							.k = group.n,
							.a = group.results,
							.b = group.columns,
							.beta = 1,
							.c = call->grad[WEIGHT] + group.weight });
		if (wants_din)
			gpu_gemm(call->gpu,
				 &(struct gpu_gemm){ .ta = true,
						     .m = group.k,
						     .n = group.n,
						     .k = group.m,
						     .a = call->weight[WEIGHT] + group.weight,
						     .b = group.results,
						     .c = group.columns });
	}
}

static void finish_dout(const struct layer_call *call)
{
	const struct conv2d_params *conv = call->params;
	uint64_t count = (uint64_t)call->batch * call->outputs;
	size_t area = call->outputs / conv->channels;

	if (call->relu)
		gpu_relu_backward(call->gpu, gpu_dout(call), gpu_out(call), count);
	if (conv->bias)
		gpu_launch_planes(call->gpu, GPU_sum_planes, conv->channels, call->batch * area,
				  &(struct sum_planes_call){ .sum = call->grad[BIAS],
							     .x = call->dout,
							     .samples = (uint32_t)call->batch,
							     .channels = (uint32_t)conv->channels,
							     .inner = (uint32_t)area,
							     .scale = 1 });
}

static void conv2d_backward(const struct layer_call *call)
{
	const struct conv2d_params *conv = call->params;
	size_t weights = shape_count(&call->plan->tensor[WEIGHT].shape);

	finish_dout(call);
	gpu_clear(call->gpu, call->grad[WEIGHT], weights * sizeof(float));
	for (struct chunk chunk = { .call = call }; next_chunk(&chunk);) {
		load_columns(&chunk, call->in);
		gpu_launch_each(
			call->gpu, GPU_swap, (uint64_t)chunk.count * call->outputs,
			&(struct swap_call){ .to = chunk.results,
					     .from = call->dout + chunk.first * call->outputs,
					     .rows = (uint32_t)chunk.count,
					     .columns = (uint32_t)conv->channels,
					     .inner = (uint32_t)(chunk.windows / chunk.count) });
		multiply_back(&chunk, call->din != NULL);
		if (call->din)
			move_columns(&chunk, GPU_col2im, (uint64_t)chunk.count * call->inputs,
				     chunk.columns, call->din + chunk.first * call->inputs);
	}
}

const struct gpu_layer gpu_layer_conv2d = { .name = "conv2d",
					    .plan = conv2d_plan,
					    .forward = conv2d_forward,
					    .backward = conv2d_backward };
