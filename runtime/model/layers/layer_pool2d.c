/* Maximum or mean of each window, by channel. The mean includes the zero padding. */
#include <string.h>

#include "lib/base/error.h"
#include "lib/config/opt.h"
#include "runtime/device/kernels.h"
#include "runtime/device/pool.h"
#include "runtime/device/thread_pool.h"
#include "runtime/model/layer.h"
#include "runtime/model/layer_params.h"
#include "runtime/model/layers/image.h"

/* clang-format off */
#define POOL2D_OPTIONS(kernel_max, padding_max, padding_summary) \
	{ "kernel", OPT_COUNT, offsetof(struct pool2d_params, kernel), "2", "kernel size, in pixels", \
	  .min = 1, .max = kernel_max }, \
	{ "stride", OPT_COUNT, offsetof(struct pool2d_params, stride), "0", \
	  "stride, in pixels; 0: the kernel size", .min = 0, .max = 64 }, \
	{ "padding", OPT_COUNT, offsetof(struct pool2d_params, padding), "0", \
	  padding_summary "; at most half the kernel size", .min = 0, .max = padding_max }
/* clang-format on */

/* Pools one channel of one sample. `which` has one byte per output, kept from forward to backward,
 * if the layer's plan requests scratch. */
typedef void pool2d_plane(const struct pool *pool, const float *from, float *to,
			  unsigned char *which);

static size_t stride_of(const struct pool2d_params *params)
{
	return params->stride ? params->stride : params->kernel;
}

/* Computes the output shape. */
static int pool2d_shape(const struct pool2d_params *params, const struct shape *input,
			struct shape *output, struct error *err)
{
	if (2 * params->padding > params->kernel)
		return error_set(err, "padding (%zu) must be at most half the kernel size (%zu)",
				 params->padding, params->kernel);
	return image_windows(input, params->kernel, stride_of(params), params->padding, output,
			     err);
}

static struct pool pool_of(const struct layer_call *call)
{
	const struct pool2d_params *params = call->params;

	return (struct pool){
		.kernel = params->kernel,
		.stride = stride_of(params),
		.padding = params->padding,
		.height = call->input->dim[1],
		.width = call->input->dim[2],
		.out_height = call->output->dim[1],
		.out_width = call->output->dim[2],
	};
}

struct work {
	const struct layer_call *call;
	pool2d_plane *plane;
	bool backward;
};

static void run_sample(void *arg, size_t sample, size_t member)
{
	const struct work *work = arg;
	const struct layer_call *call = work->call;
	struct pool pool = pool_of(call);
	size_t channels = call->input->dim[0];

	(void)member;
	for (size_t i = sample * channels; i < (sample + 1) * channels; i++) {
		size_t in = i * pool.height * pool.width,
		       out = i * pool.out_height * pool.out_width;
		unsigned char *which =
			call->plan->scratch_bytes ? (unsigned char *)call->scratch + out : NULL;

		if (work->backward)
			work->plane(&pool, call->dout + out, call->din + in, which);
		else
			work->plane(&pool, call->in + in, call->out + out, which);
	}
}

static const struct opt max_options[] = {
	POOL2D_OPTIONS(15, 7, "padding in pixels, ignored by the maximum"), { 0 }
};

static int plan_max_pool2d(const void *params, const struct shape *input,
			   const struct model_env *env, struct layer_plan *plan, struct error *err)
{
	(void)env;
	if (pool2d_shape(params, input, &plan->output, err) < 0)
		return -1;
	plan->scratch_bytes = shape_count(&plan->output); /* index of the maximum in its window */
	return 0;
}

static void max_gradient_plane(const struct pool *pool, const float *dout, float *din,
			       unsigned char *which)
{
	kernels()->max_pool_backward(pool, dout, which, din);
}

static void max_pool2d_forward(const struct layer_call *call)
{
	thread_pool_run(call->pool, call->batch, run_sample,
			&(struct work){ call, kernels()->max_pool });
}

static void max_pool2d_backward(const struct layer_call *call)
{
	thread_pool_run(call->pool, call->batch, run_sample,
			&(struct work){ call, max_gradient_plane, .backward = true });
}

const struct layer layer_max_pool2d = {
	.entry = { .name = "max_pool2d",
		   .summary = "2D max pooling",
		   .options = max_options,
		   .params_size = sizeof(struct pool2d_params) },
	.plan = plan_max_pool2d,
	.forward = max_pool2d_forward,
	.backward = max_pool2d_backward,
};

static const struct opt avg_options[] = { POOL2D_OPTIONS(64, 32, "zero padding, in pixels"),
					  { 0 } };

static int plan_avg_pool2d(const void *params, const struct shape *input,
			   const struct model_env *env, struct layer_plan *plan, struct error *err)
{
	const struct pool2d_params *pool = params;

	(void)env;
	if (pool2d_shape(pool, input, &plan->output, err) < 0)
		return -1;
	plan->flops = (double)(shape_count(&plan->output) * pool->kernel * pool->kernel);
	return 0;
}

static void avg_pool_plane(const struct pool *pool, const float *plane, float *out,
			   unsigned char *which)
{
	size_t top, bottom, left, right;

	(void)which;
	for (size_t y = 0; y < pool->out_height; y++)
		for (size_t x = 0; x < pool->out_width; x++) {
			float sum = 0;

			pool_window(pool, y, pool->height, &top, &bottom);
			pool_window(pool, x, pool->width, &left, &right);
			for (size_t i = top; i < bottom; i++)
				for (size_t j = left; j < right; j++)
					sum += plane[i * pool->width + j];
			*out++ = sum / (float)(pool->kernel * pool->kernel);
		}
}

static void avg_gradient_plane(const struct pool *pool, const float *dout, float *din,
			       unsigned char *which)
{
	size_t top, bottom, left, right;

	(void)which;
	memset(din, 0, pool->height * pool->width * sizeof(*din));
	for (size_t y = 0; y < pool->out_height; y++)
		for (size_t x = 0; x < pool->out_width; x++) {
			float gradient = *dout++ / (float)(pool->kernel * pool->kernel);

			pool_window(pool, y, pool->height, &top, &bottom);
			pool_window(pool, x, pool->width, &left, &right);
			for (size_t i = top; i < bottom; i++)
				for (size_t j = left; j < right; j++)
					din[i * pool->width + j] += gradient;
		}
}

static void avg_pool2d_forward(const struct layer_call *call)
{
	thread_pool_run(call->pool, call->batch, run_sample,
			&(struct work){ call, avg_pool_plane });
}

static void avg_pool2d_backward(const struct layer_call *call)
{
	thread_pool_run(call->pool, call->batch, run_sample,
			&(struct work){ call, avg_gradient_plane, .backward = true });
}

const struct layer layer_avg_pool2d = {
	.entry = { .name = "avg_pool2d",
		   .summary = "2D average pooling",
		   .options = avg_options,
		   .params_size = sizeof(struct pool2d_params) },
	.plan = plan_avg_pool2d,
	.forward = avg_pool2d_forward,
	.backward = avg_pool2d_backward,
};
