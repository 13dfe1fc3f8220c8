/*
 * Batch and group normalisation on a GPU, by the formulas of layer_batch_norm.c and
 * layer_group_norm.c. Numbers that are normalised alike are planes: sums of each one come first,
 * then the scales of each channel, then all numbers are scaled.
 */

#include "runtime/device/thread_pool.h"
#include "runtime/model/gpu/gpu_image.h"
#include "runtime/model/gpu_layer.h"
#include "runtime/model/layer_params.h"
#include "runtime/model/layers/batch_norm.h"

enum { WEIGHT, BIAS, RUNNING_MEAN, RUNNING_VAR, BATCHES };

/* Scales: number i of the batch has norm[i / inner % norms]. */
struct scales {
	const struct layer_call *call;
	struct device_norm *norm;
	size_t norms, inner;
};

static void find_plane_moments(const struct layer_call *call, size_t count, struct planes planes,
			       float *moments)
{
	gpu_launch_planes(call->gpu, GPU_plane_moments, count, planes.count,
			  &(struct plane_moments_call){
				  .x = call->in, .moments = moments, .planes = planes });
}

static void find_plane_sums(const struct scales *scales, size_t count, struct planes planes,
			    float *sums)
{
	gpu_launch_planes(scales->call->gpu, GPU_plane_sums, count, planes.count,
			  &(struct plane_sums_call){ .x = scales->call->in,
						     .dy = scales->call->dout,
						     .norm = scales->norm,
						     .sums = sums,
						     .planes = planes,
						     .norms = (uint32_t)scales->norms,
						     .relu = scales->call->relu });
}

/* forward: GPU_plane_scale, dy = NULL; backward: GPU_plane_backward */
static void scale(const struct scales *scales, enum gpu_kernel kernel, const float *dy, float *to)
{
	uint64_t count = (uint64_t)scales->call->batch * scales->call->inputs;

	gpu_launch_each(scales->call->gpu, kernel, count,
			&(struct plane_scale_call){ .y = to,
						    .x = scales->call->in,
						    .dy = dy,
						    .norm = scales->norm,
						    .count = count,
						    .inner = (uint32_t)scales->inner,
						    .norms = (uint32_t)scales->norms,
						    .relu = scales->call->relu });
}

static size_t batch_channels(const struct shape *input)
{
	return input->rank == 3 ? input->dim[0] : input->dim[input->rank - 1];
}

static void batch_norm_plan(const void *params, const struct shape *input,
			    const struct model_env *env, struct layer_plan *plan)
{
	const struct batch_norm_params *norm = params;
	size_t channels = batch_channels(input);

	plan->scratch_bytes = 0;
	plan->kept_bytes = channels * (sizeof(struct device_norm) + 2 * sizeof(float));
	plan->temp_bytes = 2 * channels * (env->max_batch + 2) * sizeof(float);
	/* for sums over all ranks */
	plan->workspace_bytes =
		norm->sync ? channels * (3 * sizeof(double) + 4 * sizeof(float)) : 0;
}

struct batch_norm {
	struct scales scales;
	const struct batch_norm_params *params;
	const struct model_peers *peers; /* NULL: statistics of this rank's samples */
	size_t channels, samples;	 /* planes are [samples][channels] */
	struct planes planes;
	float *mean, *variance; /* [channels] */
	float *own, *all;	/* [channels][2] sums over this rank's samples, over all ranks' */
	float *pairs;		/* [samples][channels][2] moments or sums of each plane */
};

/* A plane is a channel of a sample; without images, a feature of the whole batch. */
static struct batch_norm batch_norm_of(const struct layer_call *call)
{
	const struct batch_norm_params *params = call->params;
	size_t channels = batch_channels(call->input), inner = call->inputs / channels;
	bool images = call->input->rank == 3;
	float *kept = call->kept, *temp = call->temp;

	return (struct batch_norm){
		.scales = { .call = call,
			    .norm = (struct device_norm *)(void *)(kept + 2 * channels),
			    .norms = channels,
			    .inner = images ? inner : 1 },
		.params = params,
		.peers = params->sync ? call->peers : NULL,
		.channels = channels,
		.samples = images ? call->batch : call->batch > 0,
		.planes = images ? (struct planes){ (uint32_t)inner, (uint32_t)inner, 1 }
				 : (struct planes){ (uint32_t)(call->batch * inner), 1,
						    (uint32_t)channels },
		.mean = kept,
		.variance = kept + channels,
		.own = temp,
		.all = temp + 2 * channels,
		.pairs = temp + 4 * channels,
	};
}

/* On the host, as ranks may have other devices. */
static void merge_moments(const struct batch_norm *b)
{
	const struct layer_call *call = b->scales.call;
	size_t channels = b->channels, bytes = channels * sizeof(float);
	double *centre = thread_pool_workspace(call->pool, 0);
	struct batch_moments moments = { .channels = channels,
					 .mean = centre + channels,
					 .variance = centre + 2 * channels,
					 .message = (float *)(void *)(centre + 3 * channels) };
	float *own = moments.message + 2 * channels; /* mean and variance */
	bool merged = false;

	gpu_down(call->gpu, GPU_COMPUTE, moments.message, call->weight[RUNNING_MEAN], bytes);
	gpu_down(call->gpu, GPU_COMPUTE, own, b->mean, 2 * bytes);
	gpu_wait(call->gpu, GPU_COMPUTE);
	for (size_t c = 0; c < channels; c++)
		centre[c] = (double)moments.message[c];
	for (int i = 0; i < 2 && !merged; i++) {
		for (size_t c = 0; c < 2 * channels; c++)
			moments.mean[c] = (double)own[c];
		merged = batch_norm_merge(call, &moments, centre);
	}
	for (size_t c = 0; c < 2 * channels; c++)
		own[c] = (float)moments.mean[c];
	gpu_up(call->gpu, GPU_COMPUTE, b->mean, own, 2 * bytes);
	gpu_wait(call->gpu, GPU_COMPUTE); /* the next layer has the same workspace */
}

static void find_moments(const struct batch_norm *b)
{
	const struct layer_call *call = b->scales.call;

	find_plane_moments(call, b->samples * b->channels, b->planes, b->pairs);
	gpu_launch_warps(call->gpu, GPU_batch_moments, b->channels,
			 &(struct batch_moments_call){ .moments = b->pairs,
						       .mean = b->mean,
						       .variance = b->variance,
						       .samples = (uint32_t)b->samples,
						       .channels = (uint32_t)b->channels,
						       .count = b->planes.count });
	if (b->peers)
		merge_moments(b);
}

static void batch_norm_forward(const struct layer_call *call)
{
	struct batch_norm b = batch_norm_of(call);

	if (call->batch == 0 && !b.peers)
		return;
	if (call->training) {
		find_moments(&b);
	} else {
		gpu_copy(call->gpu, b.mean, call->weight[RUNNING_MEAN], b.channels * sizeof(float));
		gpu_copy(call->gpu, b.variance, call->weight[RUNNING_VAR],
			 b.channels * sizeof(float));
	}
	gpu_launch_each(call->gpu, GPU_batch_norms, b.channels,
			&(struct batch_norms_call){ .weight = call->weight[WEIGHT],
						    .bias = call->weight[BIAS],
						    .mean = b.mean,
						    .variance = b.variance,
						    .norm = b.scales.norm,
						    .channels = (uint32_t)b.channels,
						    .eps = (float)b.params->eps });
	scale(&b.scales, GPU_plane_scale, NULL, call->out);
}

/* Returns the sums over the samples of all ranks. */
static const float *merge_sums(const struct batch_norm *b)
{
	const struct layer_call *call = b->scales.call;
	size_t count = 2 * b->channels;
	float *message = thread_pool_workspace(call->pool, 0);

	gpu_down(call->gpu, GPU_COMPUTE, message, b->own, count * sizeof(float));
	gpu_wait(call->gpu, GPU_COMPUTE);
	if (!b->peers->sum(b->peers->arg, message, count, true))
		return b->own; /* sum reports the error itself */
	gpu_up(call->gpu, GPU_COMPUTE, b->all, message, count * sizeof(float));
	gpu_wait(call->gpu, GPU_COMPUTE);
	return b->all;
}

static void find_gradients(const struct batch_norm *b, const float *all)
{
	const struct layer_call *call = b->scales.call;
	size_t samples = b->peers ? call->total : call->batch;
	double numbers = (double)samples * (double)(call->inputs / b->channels);
	double share = call->training ? (double)call->batch / (double)call->total : 0;

	gpu_launch_each(call->gpu, GPU_batch_gradients, b->channels,
			&(struct batch_gradients_call){
				.own = b->own,
				.all = all,
				.running_mean = call->weight[RUNNING_MEAN],
				.running_var = call->weight[RUNNING_VAR],
				.mean = b->mean,
				.variance = b->variance,
				.dweight = call->grad[WEIGHT],
				.dbias = call->grad[BIAS],
				.drunning_mean = call->grad[RUNNING_MEAN],
				.drunning_var = call->grad[RUNNING_VAR],
				.dbatches = call->grad[BATCHES],
				.norm = b->scales.norm,
				.channels = (uint32_t)b->channels,
				.training = call->training,
				.numbers = (float)numbers,
				.unbiased = (float)(numbers > 1 ? numbers / (numbers - 1) : 1),
				.share = (float)share });
}

static void batch_norm_backward(const struct layer_call *call)
{
	struct batch_norm b = batch_norm_of(call);

	if (call->batch == 0 && !b.peers) {
		for (size_t i = 0; i < BATCHES; i++)
			gpu_clear(call->gpu, call->grad[i], b.channels * sizeof(float));
		gpu_clear(call->gpu, call->grad[BATCHES], sizeof(float));
		return;
	}
	find_plane_sums(&b.scales, b.samples * b.channels, b.planes, b.pairs);
	gpu_launch_warps(call->gpu, GPU_sum_pairs, b.channels,
			 &(struct sum_pairs_call){ .pairs = b.pairs,
						   .first = b.own,
						   .second = b.own + 1,
						   .samples = (uint32_t)b.samples,
						   .channels = (uint32_t)b.channels,
						   .step = 2 });
	find_gradients(&b, b.peers ? merge_sums(&b) : b.own);
	if (call->din)
		scale(&b.scales, GPU_plane_backward, call->dout, call->din);
}

const struct gpu_layer gpu_layer_batch_norm = { .name = "batch_norm",
						.plan = batch_norm_plan,
						.forward = batch_norm_forward,
						.backward = batch_norm_backward };

/* Kept for each sample: moments of its groups, scales of its channels, two sums of each. */
static void group_norm_plan(const void *params, const struct shape *input,
			    const struct model_env *env, struct layer_plan *plan)
{
	const struct group_norm_params *norm = params;

	(void)env;
	plan->scratch_bytes = 2 * norm->groups * sizeof(float) +
			      input->dim[0] * (sizeof(struct device_norm) + 2 * sizeof(float));
}

struct group_norm {
	struct scales scales;
	float *moments; /* [batch][groups][2] */
	struct group_norm_call kernel;
};

static struct group_norm group_norm_of(const struct layer_call *call)
{
	const struct group_norm_params *params = call->params;
	size_t channels = call->input->dim[0], groups = call->batch * params->groups;
	float *moments = call->scratch, *sums = moments + 2 * groups;
	struct device_norm *norm = (void *)(sums + 2 * call->batch * channels);

	return (struct group_norm){
		.scales = { .call = call,
			    .norm = norm,
			    .norms = call->batch * channels,
			    .inner = call->inputs / channels },
		.moments = moments,
		.kernel = { .moments = moments,
			    .weight = call->weight[WEIGHT],
			    .bias = call->weight[BIAS],
			    .norm = norm,
			    .sums = sums,
			    .groups = (uint32_t)groups,
			    .members = (uint32_t)(channels / params->groups),
			    .channels = (uint32_t)channels,
			    .count = (uint32_t)(call->inputs / channels),
			    .eps = (float)params->eps },
	};
}

static void group_norm_forward(const struct layer_call *call)
{
	struct group_norm g = group_norm_of(call);
	uint32_t count = g.kernel.members * g.kernel.count;

	find_plane_moments(call, g.kernel.groups, (struct planes){ count, count, 1 }, g.moments);
	gpu_launch_each(call->gpu, GPU_group_norms, g.scales.norms, &g.kernel);
	scale(&g.scales, GPU_plane_scale, NULL, call->out);
}

static void group_norm_backward(const struct layer_call *call)
{
	struct group_norm g = group_norm_of(call);
	uint32_t count = g.kernel.count;

	find_plane_sums(&g.scales, g.scales.norms, (struct planes){ count, count, 1 },
			g.kernel.sums);
	gpu_launch_warps(call->gpu, GPU_group_gradients, g.kernel.groups, &g.kernel);
	gpu_launch_warps(call->gpu, GPU_sum_pairs, g.kernel.channels,
			 &(struct sum_pairs_call){ .pairs = g.kernel.sums,
						   .first = call->grad[BIAS],
						   .second = call->grad[WEIGHT],
						   .samples = (uint32_t)call->batch,
						   .channels = g.kernel.channels,
						   .step = 1 });
	if (call->din)
		scale(&g.scales, GPU_plane_backward, call->dout, call->din);
}

const struct gpu_layer gpu_layer_group_norm = { .name = "group_norm",
						.plan = group_norm_plan,
						.forward = group_norm_forward,
						.backward = group_norm_backward };
