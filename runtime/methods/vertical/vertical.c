/*
 * Vertical federated learning with FedBCD. A step is one round: each rank multiplies its columns of
 * a batch by its columns of the first layer's weight, the rank with the labels adds these partial
 * outputs and returns the gradient of the sum, and all ranks take their local steps.
 */
#include "runtime/methods/vertical/vertical.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/system/clock.h"
#include "runtime/data/core/order.h"
#include "runtime/data/core/pooled.h"
#include "runtime/data/schema/schema.h"
#include "runtime/device/cpu.h"
#include "runtime/infer/evaluate.h"
#include "runtime/job/backend.h"
#include "runtime/job/job.h"
#include "runtime/job/job_model.h"
#include "runtime/job/job_parallel.h"
#include "runtime/model/weights.h"
#include "runtime/transport/transport.h"

#define PROBE 0.1 /* root mean square of the step that measures the curvature */

enum { PAIR = 1 << 12 }; /* group id */

/*
 * The layers after the split, on the rank with the labels. They run as the recipe's model for
 * one-hot samples, where sample i has only input i. Column i of the first weight is then the first
 * layer's output for that sample, before the bias, and its gradient is the gradient of that output.
 */
struct top {
	struct model *model;
	float *weight, *grad;
	uint32_t *indices; /* [most] */
};

/* A host's part of a model whose first weight is split by inputs. The part's columns of the first
 * weight are one tensor for the numeric inputs and one for the categories, unless these are
 * adjacent. */
struct vertical_part {
	const struct model *whole;
	const uint32_t *inputs; /* [local] see struct pooled_columns */
	size_t local;
	bool holds;	/* it also has all later tensors */
	size_t width;	/* output: outputs of the first layer */
	size_t leading; /* output: inputs in the first tensor */
};

struct vertical {
	struct backend backend;
	const struct job *job;
	const struct dataset *data[2]; /* this host's columns; indexed by enum data_part */
	const struct pooled_columns *own;
	struct dataset joined; /* describes the joined table */
	struct optim *optim;
	struct top top;
	struct net *net;
	const struct group *world;
	int holder;  /* the rank with the labels */
	size_t most; /* samples of a full batch */
	struct vertical_part split;
	uint32_t *samples; /* [most] of the batch, in this host's dataset */
	uint32_t *dense;   /* [local] 0, 1, 2 and so on */
	enum data_part part;
	double waited_s;    /* for other ranks, in this step */
	struct batch batch; /* for `top` */
	float *columns;	    /* [local][width] this rank's weights or their gradient, transposed */
	/* [most][width]: this rank's partial output, the sum of the other ranks', and the gradient
	 * of the total. */
	float *partial, *others, *returned;
	float *sent;	 /* [most][width] the partial output from which `returned` was computed */
	float curvature; /* derivative of `returned` with respect to the total output */
};

static struct vertical *vertical_of(struct backend *backend)
{
	return (struct vertical *)(void *)backend;
}

static const struct vertical *vertical_is(const struct backend *backend)
{
	return (const struct vertical *)(const void *)backend;
}

/* Returns the offset of the first layer's weight for output o and the host's feature k. */
static size_t vertical_part_index(const struct vertical_part *part, size_t o, size_t k)
{
	if (k < part->leading)
		return o * part->leading + k;
	return part->width * part->leading + o * (part->local - part->leading) + k - part->leading;
}

static size_t local_steps(const struct vertical *v)
{
	return ((const struct fedbcd_params *)v->job->sync.params)->local_steps;
}

static bool corrects(const struct vertical *v)
{
	const struct fedbcd_params *params = v->job->sync.params;

	return params->local_steps > 1 && params->gradient == FEDBCD_TAYLOR;
}

/* Returns this host's features of sample i of the batch. */
static struct sparse_row features(const struct vertical *v, size_t i)
{
	const struct dataset *data = v->data[v->part];
	const struct sparse_rows *rows = &data->sparse;
	size_t sample = v->samples[i];

	if (v->split.local == 0)
		return (struct sparse_row){ 0 };
	if (!rows->start)
		return (struct sparse_row){ v->dense, dataset_floats(data, sample),
					    v->split.local };
	return (struct sparse_row){ rows->index + rows->start[sample],
				    rows->value + rows->start[sample],
				    rows->start[sample + 1] - rows->start[sample] };
}

static void add_scaled(float *restrict y, float factor, const float *restrict x, size_t count)
{
	for (size_t i = 0; i < count; i++)
		y[i] += factor * x[i];
}

static void compute_partial(struct vertical *v)
{
	size_t width = v->split.width;

	for (size_t k = 0; k < v->split.local; k++)
		for (size_t o = 0; o < width; o++)
			v->columns[k * width + o] =
				v->backend.weight[vertical_part_index(&v->split, o, k)];
	memset(v->partial, 0, v->batch.count * width * sizeof(float));
	for (size_t i = 0; i < v->batch.count; i++) {
		struct sparse_row row = features(v, i);

		for (size_t k = 0; k < row.count; k++)
			add_scaled(v->partial + i * width, row.value[k],
				   v->columns + row.index[k] * width, width);
	}
}

/* Sets the gradient of this rank's columns of the first weight. */
static void compute_gradient(struct vertical *v)
{
	size_t width = v->split.width;

	memset(v->columns, 0, v->split.local * width * sizeof(float));
	for (size_t i = 0; i < v->batch.count; i++) {
		struct sparse_row row = features(v, i);

		for (size_t k = 0; k < row.count; k++)
			add_scaled(v->columns + row.index[k] * width, row.value[k],
				   v->returned + i * width, width);
	}
	for (size_t k = 0; k < v->split.local; k++)
		for (size_t o = 0; o < width; o++)
			v->backend.grad[vertical_part_index(&v->split, o, k)] =
				v->columns[k * width + o];
}

/* Broadcasts the first layer's outputs for the batch, or their gradient. */
static int send_outputs(struct vertical *v, const struct group *group, int root, float *x,
			struct error *err)
{
	double start = clock_now();
	int status = coll_broadcast(v->net, group, root, x,
				    v->batch.count * v->split.width * sizeof(*x), err);

	v->waited_s += clock_now() - start;
	return status;
}

/* Only the rank with the labels receives partial outputs, and adds them in the order of the ranks.
 */
static int exchange_partials(struct vertical *v, struct error *err)
{
	size_t count = v->batch.count * v->split.width;

	compute_partial(v);
	memset(v->others, 0, count * sizeof(float));
	for (int rank = 0; rank < v->world->count; rank++) {
		int ranks[] = { rank, v->holder };
		struct group pair = {
			.ranks = ranks, .count = 2, .index = v->split.holds, .id = PAIR
		};
		float *message = v->split.holds ? v->returned : v->partial;

		if (rank == v->holder || (!v->split.holds && rank != net_rank(v->net)))
			continue;
		if (send_outputs(v, &pair, 0, message, err) < 0)
			return -1;
		if (v->split.holds)
			add_scaled(v->others, 1, message, count);
	}
	return 0;
}

/* Returns the number of parameters after the first weight. */
static size_t top_count(const struct vertical *v)
{
	return model_count(v->backend.model) - v->split.width * v->split.local;
}

static void top_forward(struct vertical *v, struct score *score)
{
	struct top *top = &v->top;

	for (size_t i = 0; i < v->batch.count; i++)
		for (size_t o = 0; o < v->split.width; o++)
			top->weight[o * v->most + i] = v->others[i * v->split.width + o] +
						       v->partial[i * v->split.width + o];
	memcpy(top->weight + v->split.width * v->most,
	       v->backend.weight + v->split.width * v->split.local, top_count(v) * sizeof(float));
	model_forward(top->model, top->weight, &v->batch, score);
}

static void top_backward(struct vertical *v)
{
	struct top *top = &v->top;

	model_backward(top->model, top->weight, &v->batch, top->grad, backend_ignore_ready, NULL);
	for (size_t i = 0; i < v->batch.count; i++)
		for (size_t o = 0; o < v->split.width; o++)
			v->returned[i * v->split.width + o] = top->grad[o * v->most + i];
	memcpy(v->backend.grad + v->split.width * v->split.local,
	       top->grad + v->split.width * v->most, top_count(v) * sizeof(float));
}

/* Estimates the curvature of the loss along its gradient, with a short step. Changes `partial`. */
static float probe_curvature(struct vertical *v)
{
	size_t count = v->batch.count * v->split.width;
	double squares = cpu_sum_squares(v->returned, count), change = 0, length;
	struct score ignored;

	if (squares == 0)
		return 0;
	length = PROBE * sqrt((double)count / squares);
	for (size_t i = 0; i < count; i++)
		v->partial[i] -= (float)(length * v->returned[i]);
	top_forward(v, &ignored);
	model_backward(v->top.model, v->top.weight, &v->batch, v->top.grad, backend_ignore_ready,
		       NULL);
	for (size_t i = 0; i < v->batch.count; i++)
		for (size_t o = 0; o < v->split.width; o++) {
			double before = v->returned[i * v->split.width + o];

			change += before * (before - v->top.grad[o * v->most + i]);
		}
	return (float)fmax(change / (length * squares), 0);
}

/* Follows the change of this rank's output to first order. The change is multiplied by the number
 * of ranks, because all of them reduce the same error at the same time. */
static void correct_gradient(struct vertical *v)
{
	float factor = v->curvature * (float)v->world->count;
	size_t count = v->batch.count * v->split.width;

	memcpy(v->sent, v->partial, count * sizeof(float));
	compute_partial(v);
	for (size_t i = 0; i < count; i++)
		v->returned[i] += factor * (v->partial[i] - v->sent[i]);
}

/* Selects the rows at these positions in the order of the IDs; NULL: those from `first` on. */
static void select_rows(struct vertical *v, enum data_part part, const uint32_t *positions,
			size_t first, size_t count)
{
	v->part = part;
	v->batch.count = v->batch.total = count;
	v->batch.training = part == DATA_TRAIN;
	for (size_t i = 0; i < count; i++) {
		v->samples[i] = v->own->order[part][positions ? positions[i] : first + i];
		v->batch.targets[i] = v->data[part]->targets[v->samples[i]];
	}
}

static int vertical_join(struct backend *backend, const struct backend_peers *peers,
			 const struct group **summing, struct error *err)
{
	struct vertical *v = vertical_of(backend);

	(void)summing;
	(void)err;
	v->net = peers->all;
	v->world = peers->members;
	return 0;
}

static int vertical_load(struct backend *backend, size_t step, double *part, struct error *err)
{
	struct vertical *v = vertical_of(backend);
	size_t count, first, total;
	const uint32_t *positions = shard_step(backend->shard, step, &count, &first, &total);

	(void)err;
	select_rows(v, DATA_TRAIN, positions, 0, count);
	v->batch.step = step * local_steps(v);
	*part = 1;
	return 0;
}

/* The update computes the gradients of the weights, because each local step needs its own. */
static int vertical_gradients(struct backend *backend, model_ready *ready, void *arg,
			      struct backend_step *out, struct error *err)
{
	struct vertical *v = vertical_of(backend);

	v->waited_s = 0;
	if (exchange_partials(v, err) < 0)
		return -1;
	ready(arg, 0, model_count(backend->model));
	if (v->split.holds) {
		top_forward(v, &out->score);
		if (!isfinite(out->score.loss_sum))
			return error_as(err, ERROR_DIVERGED,
					"the loss became NaN or infinite at step %zu; try a "
					"lower train.optimizer.lr or fewer sync.local_steps",
					v->batch.step / local_steps(v) + 1);
		top_backward(v);
		if (corrects(v))
			v->curvature = probe_curvature(v);
	}
	if (send_outputs(v, v->world, v->holder, v->returned, err) < 0)
		return -1;
	return corrects(v) ? coll_broadcast(v->net, v->world, v->holder, &v->curvature,
					    sizeof(v->curvature), err)
			   : 0;
}

/* The rank with the labels renews its gradient for each step, with the others' old outputs. */
static int vertical_update(struct backend *backend, size_t done, struct backend_step *out,
			   struct error *err)
{
	struct vertical *v = vertical_of(backend);
	size_t first = done * local_steps(v);
	struct score ignored;

	(void)err;
	out->waited_s = v->waited_s;
	out->lr = optim_lr(v->optim, first);
	for (size_t q = 0; q < local_steps(v); q++) {
		if (q > 0 && v->split.holds) {
			v->batch.step++;
			compute_partial(v);
			top_forward(v, &ignored);
			top_backward(v);
		} else if (q > 0 && corrects(v)) {
			correct_gradient(v);
		}
		if (q == 0 || v->split.holds || corrects(v))
			compute_gradient(v);
		optim_step(v->optim, first + q, backend->weight, backend->grad);
	}
	return 0;
}

static double vertical_rate(const struct backend *backend, size_t step)
{
	return optim_lr(vertical_is(backend)->optim, step * local_steps(vertical_is(backend)));
}

/* Collective. Only the rank with the labels has scores. */
static int vertical_evaluate(struct backend *backend, const float *weight,
			     struct backend_test *test, struct error *err)
{
	struct vertical *v = vertical_of(backend);
	struct score score;

	(void)weight; /* it is backend->weight */
	for (size_t at = 0; at < test->count; at += v->most) {
		select_rows(v, DATA_TEST, NULL, test->first + at,
			    numbers_min(v->most, test->count - at));
		if (exchange_partials(v, err) < 0)
			return -1;
		if (!v->split.holds)
			continue;
		top_forward(v, &score);
		score_add(&test->score, &score);
		if (test->classes && test->classes->classes)
			evaluate_predictions(v->top.model, &v->batch, false, test->classes);
	}
	return 0;
}

static float *vertical_slot(const struct backend *backend, size_t i, const char **name)
{
	return optim_slot(vertical_is(backend)->optim, i, name);
}

static void vertical_free(struct backend *backend)
{
	struct vertical *v = vertical_of(backend);
	void *arrays[] = { backend->weight, backend->grad,    v->top.weight, v->top.grad,
			   v->batch.rows,   v->top.indices,   v->samples,    v->dense,
			   v->columns,	    v->batch.targets, v->partial,    v->others,
			   v->returned,	    v->sent };

	for (size_t i = 0; i < ARRAY_SIZE(arrays); i++)
		free(arrays[i]);
	optim_free(v->optim);
	model_free(v->top.model);
	model_free(backend->model);
	shard_free(backend->shard);
	dataset_release(&v->joined);
	free(v);
}

static const struct backend_ops vertical_ops = {
	.join = vertical_join,
	.load = vertical_load,
	.gradients = vertical_gradients,
	.update = vertical_update,
	.rate = vertical_rate,
	.evaluate = vertical_evaluate,
	.slot = vertical_slot,
	.free = vertical_free,
};

static float *floats_new(size_t count)
{
	return xaligned(count * sizeof(float));
}

static uint32_t *sequence_new(size_t count)
{
	uint32_t *sequence = xcalloc(count, sizeof(*sequence));

	for (size_t i = 0; i < count; i++)
		sequence[i] = (uint32_t)i;
	return sequence;
}

static int build_top(struct vertical *v, struct error *err)
{
	static const float one = 1;
	struct model_env env = job_model_env(v->job, &v->joined);
	struct top *top = &v->top;

	env.input.dim[0] = env.max_batch = v->most;
	env.sparse = true;
	if (job_model_new(&top->model, v->job, &env, err) < 0)
		return -1;
	top->weight = floats_new(model_count(top->model));
	top->grad = floats_new(model_count(top->model));
	top->indices = sequence_new(v->most);
	v->batch.rows = xcalloc(v->most, sizeof(*v->batch.rows));
	for (size_t i = 0; i < v->most; i++)
		v->batch.rows[i] = (struct sparse_row){ top->indices + i, &one, 1 };
	return 0;
}

static struct tensor slice_inputs(const struct tensor *whole, size_t first, size_t length)
{
	struct tensor slice = *whole;

	slice.whole = whole->shape;
	slice.shape.dim[1] = length;
	slice.count = shape_count(&slice.shape);
	slice.placement = (struct placement){
		.kind = PLACEMENT_SPLIT, .axis = 1, .first = first, .length = length
	};
	return slice;
}

/* Returns an outline of the part's tensors. */
static struct model *vertical_part_outline(struct vertical_part *part)
{
	size_t count, used = 0, offset = 0, leading = 0;
	const struct tensor *whole = model_tensors(part->whole, &count);
	SCOPED_FREE struct tensor *own = xcalloc(count + 1, sizeof(*own));
	const uint32_t *inputs = part->inputs;

	while (leading < part->local && inputs[leading] == inputs[0] + leading)
		leading++;
	part->leading = leading;
	part->width = whole->shape.dim[0];
	if (leading > 0)
		own[used++] = slice_inputs(whole, inputs[0], leading);
	if (leading < part->local)
		own[used++] = slice_inputs(whole, inputs[leading], part->local - leading);
	for (size_t i = 1; i < count && part->holds; i++)
		own[used++] = whole[i];
	for (size_t i = 0; i < used; offset += own[i++].count)
		own[i].offset = offset;

	return model_outline(own, used);
}

/* Takes the part's share of the whole model's weights: from `path`, or random if that is NULL. */
static int vertical_part_init(const struct vertical_part *part, const char *path, float *weight,
			      struct error *err)
{
	size_t tensors, count = model_count(part->whole);
	const struct tensor *first = model_tensors(part->whole, &tensors);
	SCOPED_FREE float *whole = xaligned(count * sizeof(*whole));

	if (!path)
		model_init(part->whole, whole);
	else if (weights_read_file(whole, part->whole, path, err) < 0)
		return -1;
	for (size_t k = 0; k < part->local; k++)
		for (size_t o = 0; o < part->width; o++)
			weight[vertical_part_index(part, o, k)] =
				whole[o * first->shape.dim[1] + part->inputs[k]];
	if (part->holds)
		memcpy(weight + part->width * part->local, whole + first->count,
		       (count - first->count) * sizeof(*whole));
	return 0;
}

static int build_part(struct vertical *v, bool resumes, struct error *err)
{
	struct backend *backend = &v->backend;

	if (job_model_outline(&backend->layout.whole, v->job, &v->joined, err) < 0)
		return -1;
	v->split.whole = backend->layout.whole;
	backend->layout.member = !v->split.holds;
	backend->model = vertical_part_outline(&v->split);
	backend->weight = floats_new(model_count(backend->model));
	backend->grad = floats_new(model_count(backend->model));
	return resumes ? 0
		       : vertical_part_init(&v->split, v->job->model_params.init_from,
					    backend->weight, err);
}

/* All ranks draw the batches that one rank would draw from the joined table. */
static void plan_rounds(struct vertical *v)
{
	const struct job *job = v->job;
	struct shard_params order = { .kind = SHARD_IID, .shuffle = SHUFFLE_FULL };
	struct dataset rows = { .count = v->data[DATA_TRAIN]->count };
	struct optim_env optim = { .optimizer = &job->optimizer,
				   .schedule = &job->schedule,
				   .params = &job->optim_params,
				   .schedule_params = &job->schedule_params };
	struct backend *backend = &v->backend;

	backend->shard = shard_new(&order, &rows, v->most, 0, 1, job->params.seed);
	if (job->loader_params.drop_last)
		shard_drop_last(backend->shard);
	backend->steps_per_epoch = shard_steps_per_epoch(backend->shard);
	backend->steps = job->params.steps ? job->params.steps
					   : job->params.epochs * backend->steps_per_epoch;
	optim.tensors = model_tensors(backend->model, &optim.tensor_count);
	optim.steps = backend->steps * local_steps(v);
	v->optim = optim_new(&optim);
}

static void allocate_round(struct vertical *v)
{
	v->samples = xcalloc(v->most, sizeof(*v->samples));
	v->dense = sequence_new(v->split.local);
	v->batch.targets = floats_new(v->most);
	v->columns = floats_new(v->split.local * v->split.width);
	v->partial = floats_new(v->most * v->split.width);
	v->others = floats_new(v->most * v->split.width);
	v->returned = floats_new(v->most * v->split.width);
	v->sent = floats_new(v->most * v->split.width);
}

static void vertical_describe(struct vertical *v, const struct pooled *pooled)
{
	v->backend.report = (struct backend_report){ .samples = v->data[DATA_TRAIN]->count,
						     .test_samples = v->data[DATA_TEST]->count,
						     .labels = 1,
						     .accuracy = v->joined.classes > 0,
						     .classes = v->joined.classes,
						     .majority = pooled->majority,
						     .mean_loss = pooled->mean_loss,
						     .label_variance = pooled->label_variance,
						     .loss_scale = dataset_loss_scale(&v->joined),
						     .schema = v->own->schema,
						     .device = xstrdup(""),
						     .notes = xstrdup("") };
	v->backend.own_tests = &v->backend.report.test_samples;
}

static int vertical_build(struct vertical *v, const struct backend_env *env, struct error *err)
{
	if (schema_describe(v->own->schema, &v->joined, err) < 0)
		return -1;
	if (build_part(v, env->resumes, err) < 0 || (v->split.holds && build_top(v, err) < 0))
		return -1;
	plan_rounds(v);
	allocate_round(v);
	vertical_describe(v, env->train->pooled);
	return 0;
}

int vertical_new(struct backend **out, const struct backend_env *env, struct error *err)
{
	const struct pooled *pooled = env->train->pooled;
	struct model_part part = job_model_part(env->job, &env->position);
	struct vertical *v;

	if (!pooled)
		return error_set(err, "sync.strategy: 'fedbcd' cannot time the steps of one host");
	v = xcalloc(1, sizeof(*v));
	*v = (struct vertical){ .backend.ops = &vertical_ops,
				.job = env->job,
				.data = { env->train, env->test },
				.own = &pooled->columns,
				.holder = (int)pooled->columns.holder,
				.split.inputs = pooled->columns.inputs,
				.split.holds = pooled->columns.holder == part.member,
				.most = numbers_min(env->job->params.batch, env->train->count),
				.split.local = shape_count(&env->train->shape) };
	if (vertical_build(v, env, err) < 0) {
		vertical_free(&v->backend);
		return -1;
	}
	*out = &v->backend;
	return 0;
}
