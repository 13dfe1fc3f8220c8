/*
 * Batch normalisation (Ioffe and Szegedy, ICML 2015), algorithm 1: in training every channel gets
 * the mean `bias` and the standard deviation `weight` over the batch; in evaluation running
 * statistics are used. A sample has contiguous channels, or rows with one number for each channel;
 * moments are computed for each sample, then merged over the rank's samples, then over all ranks.
 * Without peers, or with `sync: no`, statistics are those of the rank's samples; running statistics
 * are averaged over ranks like gradients.
 */
#include <math.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/config/opt.h"
#include "runtime/device/kernels.h"
#include "runtime/device/plane_norm.h"
#include "runtime/device/thread_pool.h"
#include "runtime/model/layer.h"
#include "runtime/model/layer_params.h"
#include "runtime/model/layers/batch_norm.h"

enum { WEIGHT, BIAS, RUNNING_MEAN, RUNNING_VAR, BATCHES, TENSORS };

static const struct opt options[] = {
	{ "eps", OPT_REAL, offsetof(struct batch_norm_params, eps), "1e-5",
	  "added to the variance for numerical stability", .min = 1e-12, .max = 1 },
	{ "momentum", OPT_REAL, offsetof(struct batch_norm_params, momentum), "0.1",
	  "weight of the current batch in the running statistics", .min = 1e-6, .max = 1 },
	{ "sync", OPT_BOOL, offsetof(struct batch_norm_params, sync), "yes",
	  "synchronised batch norm: compute statistics across all ranks", .was = "no" },
	{ 0 }
};

/* Layout of a sample: channels; rows, or contiguous numbers of each channel. */
struct extent {
	size_t channels, rows, inner;
};

static struct extent extent_of(const struct shape *input)
{
	if (input->rank == 3)
		return (struct extent){ input->dim[0], 1, input->dim[1] * input->dim[2] };
	if (input->rank == 2)
		return (struct extent){ input->dim[1], input->dim[0], 1 };
	return (struct extent){ shape_count(input), 1, 1 };
}

static int plan_batch_norm(const void *params, const struct shape *input,
			   const struct model_env *env, struct layer_plan *plan, struct error *err)
{
	static const struct layer_tensor tensors[TENSORS] = {
		[WEIGHT] = { .suffix = "weight", .value = 1 },
		[BIAS] = { .suffix = "bias", .bias = true },
		[RUNNING_MEAN] = { .suffix = "running_mean" },
		[RUNNING_VAR] = { .suffix = "running_var", .value = 1 },
		[BATCHES] = { .suffix = "num_batches_tracked", .rate = 1 },
	};
	const struct batch_norm_params *norm = params;
	size_t channels = extent_of(input).channels;

	if (env->in_parts)
		return error_set(err,
				 "needs the whole batch for its statistics, but train.micro_batch "
				 "splits it; use 'group_norm', or set train.micro_batch: 0");
	memcpy(plan->tensor, tensors, sizeof(tensors));
	for (size_t i = 0; i < BATCHES; i++)
		plan->tensor[i].shape = (struct shape){ .dim = { channels }, .rank = 1 };
	plan->tensor[RUNNING_MEAN].rate = plan->tensor[RUNNING_VAR].rate = norm->momentum;
	plan->tensors = TENSORS;
	plan->scratch_bytes = 2 * channels * sizeof(float);
	plan->kept_bytes = channels * sizeof(struct plane_norm) + 2 * channels * sizeof(double);
	plan->temp_bytes = 2 * channels * (sizeof(double) + sizeof(float));
	plan->sums = norm->sync ? 2 : 0;
	plan->flops = 2.0 * (double)shape_count(input);
	return 0;
}

/* kept: scale, mean and variance of each channel of the batch. scratch: two sums for each channel
 * and sample. temp: their totals, and the message to other ranks. */
struct work {
	const struct layer_call *call;
	const struct model_peers *peers; /* NULL: statistics of this rank's samples */
	struct extent extent;
	struct plane_norm *norm;
	double *mean, *variance;
	float *sums;	/* [batch][2][channels] */
	double *totals; /* [channels][2] */
	float *message; /* [channels][2] */
};

static struct work work_of(const struct layer_call *call)
{
	const struct batch_norm_params *norm = call->params;
	struct work work = { .call = call,
			     .peers = norm->sync ? call->peers : NULL,
			     .extent = extent_of(call->input) };

	work.mean = call->kept;
	work.variance = work.mean + work.extent.channels;
	work.norm = (struct plane_norm *)(void *)(work.variance + work.extent.channels);
	work.sums = call->scratch;
	work.totals = call->temp;
	work.message = (float *)(void *)(work.totals + 2 * work.extent.channels);
	return work;
}

/* Number of elements behind a channel's statistics. */
static double numbers_of(const struct work *work)
{
	size_t samples = work->peers ? work->call->total : work->call->batch;

	return (double)(samples * work->extent.rows * work->extent.inner);
}

static void row_moments(const struct extent *extent, const float *x, float *mean, float *squares)
{
	size_t channels = extent->channels, rows = extent->rows;

	memset(mean, 0, 2 * channels * sizeof(*mean));
	for (size_t i = 0; i < rows; i++)
		for (size_t c = 0; c < channels; c++)
			mean[c] += x[i * channels + c];
	for (size_t c = 0; c < channels; c++)
		mean[c] /= (float)rows;
	for (size_t i = 0; i < rows; i++)
		for (size_t c = 0; c < channels; c++) {
			float away = x[i * channels + c] - mean[c];

			squares[c] += away * away;
		}
}

static void note_moments(void *arg, size_t sample, size_t member)
{
	const struct work *work = arg;
	const struct extent *extent = &work->extent;
	const float *x = work->call->in + sample * work->call->inputs;
	float *mean = work->sums + sample * 2 * extent->channels;
	float *squares = mean + extent->channels;

	(void)member;
	if (extent->inner == 1)
		row_moments(extent, x, mean, squares);
	else
		for (size_t c = 0; c < extent->channels; c++)
			kernels()->plane_moments(x + c * extent->inner, extent->inner, &mean[c],
						 &squares[c]);
}

/* Merges the moments of all samples, which have equally many elements: squares add up, and so do
 * those of the means. */
static void combine_moments(struct work *work)
{
	size_t channels = work->extent.channels, batch = work->call->batch;
	double numbers = (double)(work->extent.rows * work->extent.inner);

	memset(work->mean, 0, 2 * channels * sizeof(double));
	if (batch == 0)
		return;
	for (size_t i = 0; i < batch; i++)
		for (size_t c = 0; c < channels; c++)
			work->mean[c] += (double)work->sums[i * 2 * channels + c];
	for (size_t c = 0; c < channels; c++)
		work->mean[c] /= (double)batch;
	for (size_t i = 0; i < batch; i++) {
		const float *mean = work->sums + i * 2 * channels, *squares = mean + channels;

		for (size_t c = 0; c < channels; c++) {
			double away = (double)mean[c] - work->mean[c];

			work->variance[c] += (double)squares[c] / numbers + away * away;
		}
	}
	for (size_t c = 0; c < channels; c++)
		work->variance[c] /= (double)batch;
}

bool batch_norm_merge(const struct layer_call *call, const struct batch_moments *moments,
		      double *centre)
{
	const struct batch_norm_params *norm = call->params;
	double share = (double)call->batch / (double)call->total;
	double *mean = moments->mean, *variance = moments->variance;
	float *message = moments->message;
	bool near = true;

	for (size_t c = 0; c < moments->channels; c++) {
		double away = mean[c] - centre[c];

		message[2 * c] = (float)(share * away);
		message[2 * c + 1] = (float)(share * (variance[c] + away * away));
	}
	if (!call->peers->sum(call->peers->arg, message, 2 * moments->channels, false))
		return true; /* sum reports the error itself */
	for (size_t c = 0; c < moments->channels; c++) {
		double away = (double)message[2 * c], square = away * away;

		mean[c] = centre[c] += away;
		variance[c] = fmax((double)message[2 * c + 1] - square, 0);
		near = near && !(square > 4 * (variance[c] + norm->eps));
	}
	return near;
}

static void find_moments(struct work *work)
{
	const struct batch_moments moments = { .channels = work->extent.channels,
					       .mean = work->mean,
					       .variance = work->variance,
					       .message = work->message };
	double *centre = work->totals;

	combine_moments(work);
	if (!work->peers)
		return;
	for (size_t c = 0; c < work->extent.channels; c++)
		centre[c] = (double)work->call->weight[RUNNING_MEAN][c];
	if (batch_norm_merge(work->call, &moments, centre))
		return;
	combine_moments(work);
	batch_norm_merge(work->call, &moments, centre);
}

static void take_running(struct work *work)
{
	for (size_t c = 0; c < work->extent.channels; c++) {
		work->mean[c] = (double)work->call->weight[RUNNING_MEAN][c];
		work->variance[c] = (double)work->call->weight[RUNNING_VAR][c];
	}
}

static double inverse_deviation(const struct work *work, size_t channel)
{
	const struct batch_norm_params *norm = work->call->params;

	return 1 / sqrt(work->variance[channel] + norm->eps);
}

static void find_scales(struct work *work)
{
	const struct layer_call *call = work->call;

	for (size_t c = 0; c < work->extent.channels; c++) {
		double a = (double)call->weight[WEIGHT][c] * inverse_deviation(work, c);

		work->norm[c] = (struct plane_norm){
			.a = (float)a,
			.b = call->weight[BIAS][c],
			.mean = (float)work->mean[c],
			.relu = call->relu,
		};
	}
}

static void scale_rows(const struct work *work, const float *x, float *y)
{
	size_t channels = work->extent.channels;

	for (size_t i = 0; i < work->extent.rows; i++)
		for (size_t c = 0; c < channels; c++) {
			const struct plane_norm *norm = &work->norm[c];
			float z = norm->a * (x[i * channels + c] - norm->mean) + norm->b;

			y[i * channels + c] = norm->relu && z < 0 ? 0 : z;
		}
}

/* Starts with the last sample, which is still in the cache. */
static void scale(void *arg, size_t chunk, size_t member)
{
	const struct work *work = arg;
	size_t at = (work->call->batch - 1 - chunk) * work->call->inputs;
	size_t inner = work->extent.inner;

	(void)member;
	if (inner == 1)
		scale_rows(work, work->call->in + at, work->call->out + at);
	else
		for (size_t c = 0; c < work->extent.channels; c++)
			kernels()->plane_scale(work->call->out + at + c * inner,
					       work->call->in + at + c * inner, inner,
					       &work->norm[c]);
}

static void batch_norm_forward(const struct layer_call *call)
{
	struct work work = work_of(call);

	if (call->batch == 0 && !work.peers)
		return;
	if (call->training) {
		thread_pool_run(call->pool, call->batch, note_moments, &work);
		find_moments(&work);
	} else {
		take_running(&work);
	}
	find_scales(&work);
	thread_pool_run(call->pool, call->batch, scale, &work);
}

static void row_sums(const struct work *work, const float *x, const float *dy, float *sums)
{
	size_t channels = work->extent.channels;

	memset(sums, 0, 2 * channels * sizeof(*sums));
	for (size_t i = 0; i < work->extent.rows; i++)
		for (size_t c = 0; c < channels; c++) {
			const struct plane_norm *norm = &work->norm[c];
			float at = x[i * channels + c] - norm->mean,
			      gradient = dy[i * channels + c];

			gradient = norm->relu && !(norm->a * at + norm->b > 0) ? 0 : gradient;
			sums[2 * c] += gradient;
			sums[2 * c + 1] += gradient * at;
		}
}

static void note_sums(void *arg, size_t sample, size_t member)
{
	const struct work *work = arg;
	size_t at = sample * work->call->inputs, inner = work->extent.inner;
	float *sums = work->sums + sample * 2 * work->extent.channels;

	(void)member;
	if (inner == 1)
		row_sums(work, work->call->in + at, work->call->dout + at, sums);
	else
		for (size_t c = 0; c < work->extent.channels; c++)
			kernels()->plane_sums(work->call->in + at + c * inner,
					      work->call->dout + at + c * inner, inner,
					      &work->norm[c], sums + 2 * c);
}

/* Sums over this rank's samples: its part of the gradient. */
static void combine_sums(struct work *work)
{
	const struct layer_call *call = work->call;
	size_t channels = work->extent.channels;

	for (size_t c = 0; c < channels; c++) {
		double *totals = work->totals + 2 * c;

		totals[0] = totals[1] = 0;
		for (size_t i = 0; i < call->batch; i++) {
			const float *sample = work->sums + 2 * (i * channels + c);

			totals[0] += (double)sample[0];
			totals[1] += (double)sample[1];
		}
		call->grad[BIAS][c] = (float)totals[0];
		call->grad[WEIGHT][c] = (float)(totals[1] * inverse_deviation(work, c));
	}
}

static void merge_sums(struct work *work)
{
	size_t count = 2 * work->extent.channels;

	for (size_t i = 0; i < count; i++)
		work->message[i] = (float)work->totals[i];
	if (!work->peers->sum(work->peers->arg, work->message, count, true))
		return;
	for (size_t i = 0; i < count; i++)
		work->totals[i] = (double)work->message[i];
}

/* With s = 1/sqrt(variance + eps) and n elements: dx = weight s (dy - sum(dy)/n - (x - mean) s^2
 * sum(dy (x - mean))/n). */
static void find_gradients(struct work *work)
{
	const struct layer_call *call = work->call;
	double numbers = numbers_of(work);

	for (size_t c = 0; c < work->extent.channels; c++) {
		const double *totals = work->totals + 2 * c;
		double s = inverse_deviation(work, c);
		struct plane_norm *norm = &work->norm[c];

		norm->p = (float)((double)call->weight[WEIGHT][c] * s);
		if (!call->training)
			continue;
		norm->q = (float)(-(double)norm->p * s * s * totals[1] / numbers);
		norm->r = (float)(-(double)norm->p * totals[0] / numbers);
	}
}

/* Sets the gradients of the running statistics: running -= momentum * (running - batch). */
static void note_statistics(struct work *work)
{
	const struct layer_call *call = work->call;
	double numbers = numbers_of(work);
	double unbiased = numbers > 1 ? numbers / (numbers - 1) : 1;
	double share = call->training ? (double)call->batch / (double)call->total : 0;

	for (size_t c = 0; c < work->extent.channels; c++) {
		double mean = (double)call->weight[RUNNING_MEAN][c] - work->mean[c];
		double variance =
			(double)call->weight[RUNNING_VAR][c] - work->variance[c] * unbiased;

		call->grad[RUNNING_MEAN][c] = (float)(mean * share);
		call->grad[RUNNING_VAR][c] = (float)(variance * share);
	}
	*call->grad[BATCHES] = (float)-share;
}

static void gradient_rows(const struct work *work, const float *x, const float *dy, float *dx)
{
	size_t channels = work->extent.channels;

	for (size_t i = 0; i < work->extent.rows; i++)
		for (size_t c = 0; c < channels; c++) {
			const struct plane_norm *norm = &work->norm[c];
			float at = x[i * channels + c] - norm->mean,
			      gradient = dy[i * channels + c];

			gradient = norm->relu && !(norm->a * at + norm->b > 0) ? 0 : gradient;
			dx[i * channels + c] = norm->p * gradient + norm->q * at + norm->r;
		}
}

static void gradient(void *arg, size_t chunk, size_t member)
{
	const struct work *work = arg;
	size_t at = (work->call->batch - 1 - chunk) * work->call->inputs;
	size_t inner = work->extent.inner;

	(void)member;
	if (inner == 1)
		gradient_rows(work, work->call->in + at, work->call->dout + at,
			      work->call->din + at);
	else
		for (size_t c = 0; c < work->extent.channels; c++)
			kernels()->plane_backward(
				work->call->din + at + c * inner, work->call->in + at + c * inner,
				work->call->dout + at + c * inner, inner, &work->norm[c]);
}

static void batch_norm_backward(const struct layer_call *call)
{
	struct work work = work_of(call);

	if (call->batch == 0 && !work.peers) {
		for (size_t i = 0; i < BATCHES; i++)
			memset(call->grad[i], 0, work.extent.channels * sizeof(float));
		*call->grad[BATCHES] = 0;
		return;
	}
	thread_pool_run(call->pool, call->batch, note_sums, &work);
	combine_sums(&work);
	if (work.peers)
		merge_sums(&work);
	find_gradients(&work);
	note_statistics(&work);
	if (call->din)
		thread_pool_run(call->pool, call->batch, gradient, &work);
}

const struct layer layer_batch_norm = {
	.entry = { .name = "batch_norm",
		   .summary = "batch normalisation",
		   .options = options,
		   .params_size = sizeof(struct batch_norm_params) },
	.reads_in = true,
	.in_place = true,
	.takes_relu = true,
	.plan = plan_batch_norm,
	.forward = batch_norm_forward,
	.backward = batch_norm_backward,
};
