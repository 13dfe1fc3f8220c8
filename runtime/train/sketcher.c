/*
 * Samples evenly spaced parameters, and projects them on random signs. If the ranks have the same
 * weights, it compares the gradient before and after compression. Otherwise it compares the update
 * before and after averaging, in the steps in which the strategy reads the weights anyway.
 */
#include "runtime/train/sketcher.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/draw.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "runtime/compress/core/compress.h"
#include "runtime/exchange/offload_types.h"
#include "runtime/job/backend.h"
#include "runtime/job/job.h"
#include "runtime/optim/optim.h"
#include "runtime/sync/core/sync.h"

enum { FEWEST = 64, MOST = 1024, SPACING = 256 }; /* of the samples */

static const float MEAN_DECAY = 0.9f, BIAS_DECAY = 0.95f, SQUARE_DECAY = 0.98f; /* per step */
/* Limits the scaled samples, because low-rank factors may have left out a row so far. */
static const float OUTLIER = 5;

struct sketcher {
	const struct backend *backend;
	const struct sync *sync;
	bool replicated, adaptive, asynchronous;
	bool compressed, started;
	bool delays; /* low-rank compression leaves most of a gradient to later steps */
	int ranks;
	size_t count;
	size_t at[MOST]; /* offsets, descending */
	size_t computed; /* samples of this step's own gradient so far */
	float own[MOST]; /* its values */
	float x[SKETCH_VECTORS][MOST];
	float square[MOST]; /* running mean of the squared gradient */
	size_t gradients;   /* in that mean */
	float usual;	    /* sum of the magnitudes of a gradient that is no spike */
	float last[MOST];   /* the weights, `age` steps ago */
	size_t age;
	size_t step;
	bool reads; /* the host has the weights in this step */
	uint8_t has;
};

/* A private scheme or strategy must not reveal anything but its messages. */
static bool is_private(const struct job *job)
{
	const struct part *scheme;

	for (size_t i = 0; (scheme = job_scheme_at(job, i)); i++)
		if (PART_AS(scheme, struct compressor)->spent)
			return true;
	return job_strategy(job)->published;
}

static bool can_measure(const struct job *job, const struct backend *backend,
			const struct sync *sync)
{
	if (job_strategy(job)->lr_factor) /* the estimate assumes the batch and rate of bsp */
		return false;
	if (is_private(job) || job_method(job)->step || backend->pooled || sync_computes(sync) ||
	    (backend->layout.slices ? backend->layout.member > 0 : backend->layout.whole != NULL))
		return false;
	return !sync_is_replicated(sync) || job_compresses(job);
}

/* An odd spacing visits all columns of a matrix. */
size_t sketcher_spacing(size_t parameters)
{
	return (parameters / numbers_min(FEWEST + parameters / SPACING, MOST) + 1) | 1;
}

/* Skips running statistics, which no optimizer updates. */
static void choose_samples(struct sketcher *sketcher, const struct model *model)
{
	size_t total = model_count(model), left;
	const struct tensor *tensors = model_tensors(model, &left);
	size_t spacing = sketcher_spacing(total);

	for (size_t back = 0; back < total; back += spacing) {
		size_t at = total - 1 - back;

		while (tensors[left - 1].offset > at)
			left--;
		if (tensors[left - 1].rate == 0)
			sketcher->at[sketcher->count++] = at;
	}
}

struct sketcher *sketcher_new(const struct job *job, const struct backend *backend,
			      const struct sync *sync, int ranks)
{
	const struct optimizer *optimizer = PART_AS(&job->optimizer, struct optimizer);
	struct sketcher *sketcher;

	if (ranks < 2 || model_count(backend->model) == 0 || !can_measure(job, backend, sync))
		return NULL;
	sketcher = xcalloc(1, sizeof(*sketcher));
	sketcher->backend = backend;
	sketcher->sync = sync;
	sketcher->ranks = ranks;
	sketcher->replicated = sync_is_replicated(sync);
	sketcher->asynchronous = job_strategy(job)->async;
	sketcher->adaptive =
		!backend->plain_sgd && !(job->data.entry && optimizer && optimizer->momentum);
	sketcher->compressed = job_compresses(job);
	sketcher->delays =
		PART_AS(&job->compressor, struct compressor)->payload == PAYLOAD_FACTORS &&
		exchange_feedback(&job->exchange_params, &job->compressor) == FEEDBACK_CLASSIC;
	choose_samples(sketcher, backend->model);
	return sketcher;
}

void sketcher_free(struct sketcher *sketcher)
{
	free(sketcher);
}

static bool is_on_gpu(const struct sketcher *sketcher)
{
	return sketcher->backend->report.device && sketcher->backend->report.device[0];
}

static void keep_weights(struct sketcher *sketcher)
{
	for (size_t i = 0; i < sketcher->count; i++)
		sketcher->last[i] = sketcher->backend->weight[sketcher->at[i]];
	sketcher->age = 1;
}

/* Asynchronous ranks also average between steps. */
void sketcher_begin(struct sketcher *sketcher, size_t step)
{
	if (!sketcher)
		return;
	sketcher->step = step;
	sketcher->computed = sketcher->has = 0;
	sketcher->reads = !sketcher->replicated && sync_reads_weights(sketcher->sync, step);
	if (is_on_gpu(sketcher) && sketcher->backend->ops->lend)
		sketcher->reads &= sync_needs(sketcher->sync, step).count > 0;
	if (!sketcher->replicated && (sketcher->asynchronous || !sketcher->started))
		keep_weights(sketcher);
}

static float gradient_at(const struct sketcher *sketcher, size_t i)
{
	double scale = sketcher->backend->gradient_scale;

	return sketcher->backend->grad[sketcher->at[i]] / (float)(scale > 0 ? scale : 1);
}

static void follow(float *mean, float x, float decay)
{
	*mean += (1 - decay) * (x - *mean);
}

void sketcher_computed(struct sketcher *sketcher, size_t offset, size_t count)
{
	if (!sketcher || !sketcher->replicated || sketcher->backend->offload)
		return;
	for (; sketcher->computed < sketcher->count && sketcher->at[sketcher->computed] >= offset;
	     sketcher->computed++)
		if (sketcher->at[sketcher->computed] < offset + count)
			sketcher->own[sketcher->computed] =
				gradient_at(sketcher, sketcher->computed);
}

/* Returns false if the host does not have the gradient, or if it has overflowed. */
static bool add_squares(struct sketcher *sketcher)
{
	float share = fmaxf(1 - SQUARE_DECAY, 1 / (float)(sketcher->gradients + 1)), sum = 0;
	float usual = sketcher->usual;

	if (is_on_gpu(sketcher) && sketcher->backend->ops->lend &&
	    sync_leaves_gradient(sketcher->sync))
		return false;
	for (size_t i = 0; i < sketcher->count; i++)
		sum += fabsf(sketcher->x[SKETCH_GRADIENT][i] = gradient_at(sketcher, i));
	if (sum == 0 || !isfinite(sum * sum))
		return false;
	sketcher->usual = usual > 0 ? fminf(sum, 2 * usual) : sum;
	if (sketcher->delays && sum > OUTLIER * sketcher->usual)
		return false;
	for (size_t i = 0; i < sketcher->count; i++) {
		float g = sketcher->x[SKETCH_GRADIENT][i];

		sketcher->square[i] += share * (g * g - sketcher->square[i]);
	}
	sketcher->gradients++;
	return true;
}

/* Error feedback cancels compression errors over time, but they still enlarge the second moments of
 * an adaptive optimizer. */
static void add_gradients(struct sketcher *sketcher)
{
	float decay, most = OUTLIER * sqrtf((float)sketcher->ranks);

	if (!add_squares(sketcher))
		return;
	decay = sketcher->adaptive ? 0 : MEAN_DECAY;
	for (size_t i = 0; i < sketcher->count; i++) {
		float *g = &sketcher->x[SKETCH_GRADIENT][i], scale = 1;

		if (sketcher->square[i] > 0 && (sketcher->adaptive || !sketcher->replicated))
			scale = 1 / sqrtf(sketcher->square[i]);
		*g *= scale;
		if (sketcher->replicated) {
			float own = sketcher->own[i] * scale * (float)sketcher->ranks;

			if (sketcher->delays && sketcher->adaptive)
				own = fminf(fmaxf(own, -most), most);
			sketcher->x[SKETCH_BIAS][i] =
				SQUARE_DECAY * sketcher->x[SKETCH_BIAS][i] + own - *g;
			follow(&sketcher->x[SKETCH_APPLIED][i], *g, decay);
			follow(&sketcher->x[SKETCH_WANTED][i], own, decay);
		} else {
			follow(&sketcher->x[SKETCH_BIAS][i], *g, BIAS_DECAY);
		}
	}
	sketcher->has = sketcher->replicated ? 1 << SKETCH_WANTED | 1 << SKETCH_APPLIED
					     : 1 << SKETCH_GRADIENT | 1 << SKETCH_BIAS;
	if (sketcher->delays)
		sketcher->has |= 1 << SKETCH_BIAS;
}

void sketcher_exchanged(struct sketcher *sketcher)
{
	if (sketcher && !(sketcher->backend->offload && sketcher->replicated))
		add_gradients(sketcher);
}

/* Adds the mean update per step since `last`. */
static void add_update(struct sketcher *sketcher, enum sketch_vector v)
{
	float steps = (float)sketcher->age, decay = powf(MEAN_DECAY, steps);

	for (size_t i = 0; i < sketcher->count; i++) {
		float move =
			(sketcher->backend->weight[sketcher->at[i]] - sketcher->last[i]) / steps;

		follow(&sketcher->x[v][i], move, decay);
	}
	sketcher->has |= (uint8_t)(1 << v);
}

/* The spread of the weights during a round is about that of the mean of its start and its end. */
static void add_weights(struct sketcher *sketcher, float now)
{
	for (size_t i = 0; i < sketcher->count; i++)
		sketcher->x[SKETCH_WEIGHT][i] = now * sketcher->backend->weight[sketcher->at[i]] +
						(1 - now) * sketcher->last[i];
	sketcher->has |= 1 << SKETCH_WEIGHT;
}

/* A script that decodes factors has now left its samples at the start of the gradient, and those of
 * its own gradient at the start of the weights. */
void sketcher_updated(struct sketcher *sketcher)
{
	if (sketcher && sketcher->backend->offload && sketcher->backend->offload->layout.rank) {
		for (size_t i = 0; i < sketcher->count; i++) {
			sketcher->at[i] = i;
			sketcher->own[i] = sketcher->backend->weight[i];
		}
		add_gradients(sketcher);
	}
	if (!sketcher || !sketcher->reads)
		return;
	add_update(sketcher, SKETCH_WANTED);
	add_weights(sketcher, (float)sqrt(0.5 - 0.5 / (double)sketcher->age));
}

static uint8_t flags_of(const struct sketcher *sketcher)
{
	return (uint8_t)(SKETCH_INEXACT | (sketcher->started ? 0 : SKETCH_FIRST) |
			 (sketcher->adaptive ? SKETCH_ADAPTIVE : 0) |
			 (sketcher->replicated ? SKETCH_REPLICATED : 0) |
			 (sketcher->compressed ? SKETCH_COMPRESSED : 0) |
			 (sketcher->asynchronous ? SKETCH_ASYNCHRONOUS : 0));
}

/* New signs in each step make the errors independent. Asynchronous ranks have no common step. */
static struct sketch project(const struct sketcher *sketcher)
{
	struct draw draw = { .stream = sketcher->asynchronous ? 0 : sketcher->step };
	struct sketch sketch = { .has = sketcher->has, .flags = flags_of(sketcher) };
	uint64_t signs = 0;

	for (size_t i = 0; i < sketcher->count && sketch.has; i++) {
		float sign[SKETCH_SIZE];

		if (i % (64 / SKETCH_SIZE) == 0)
			signs = draw_u64(&draw, i);
		for (int k = 0; k < SKETCH_SIZE; k++, signs >>= 1)
			sign[k] = 2 * (float)(signs & 1) - 1;
		for (int v = 0; v < SKETCH_VECTORS; v++)
			for (int k = 0; k < SKETCH_SIZE; k++)
				sketch.x[v][k] += sign[k] * sketcher->x[v][i];
	}
	return sketch;
}

struct sketch sketcher_end(struct sketcher *sketcher)
{
	struct sketch sketch = { 0 };

	if (!sketcher)
		return sketch;
	if (sketcher->reads) {
		add_update(sketcher, SKETCH_APPLIED);
		keep_weights(sketcher);
	} else {
		sketcher->age++;
	}
	sketch = project(sketcher);
	sketcher->started = true;
	return sketch;
}
