/* A rank's part of a solver's objective. Linear models are evaluated here, one sample at a time;
 * other models run their own passes. */
#include "runtime/methods/solver/objective.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/system/clock.h"
#include "runtime/data/core/data.h"
#include "runtime/job/backend.h"
#include "runtime/model/layer.h"
#include "runtime/model/model.h"

/* The largest change of an output, or of a weight, in a central difference. */
static const double OUTPUT_STEP = 1e-2, WEIGHT_STEP = 1e-3;

/* Sparse rows point into the dataset. Dense rows are decoded once. */
static void gather_rows(struct objective *objective)
{
	size_t inputs = objective->traits.inputs, samples = objective->samples;
	struct batch *batch = &objective->batch;

	objective->rows = batch->rows = xcalloc(samples, sizeof(*batch->rows));
	objective->targets = batch->targets = xcalloc(samples, sizeof(*batch->targets));
	batch->count = samples;
	if (!objective->data->sparse.start)
		batch->x = xcalloc(samples * inputs, sizeof(*batch->x));
	dataset_gather(objective->data, objective->index, batch);
	if (objective->data->sparse.start)
		return;
	objective->columns = xcalloc(inputs, sizeof(*objective->columns));
	for (size_t k = 0; k < inputs; k++)
		objective->columns[k] = (uint32_t)k;
	for (size_t i = 0; i < samples; i++)
		batch->rows[i] =
			(struct sparse_row){ objective->columns, batch->x + i * inputs, inputs };
}

static void reserve_batch(struct objective *objective)
{
	const struct dataset *data = objective->data;
	struct batch *batch = &objective->batch;
	size_t most = objective->traits.max_batch;

	if (data->sparse.start)
		batch->rows = xcalloc(most, sizeof(*batch->rows));
	else
		batch->x = xaligned(most * shape_count(&data->shape) * sizeof(*batch->x));
	batch->targets = xcalloc(most * data->labels, sizeof(*batch->targets));
}

struct objective *objective_new(struct model *model, const struct dataset *data,
				const struct shard *shard, const struct penalty *penalty)
{
	struct objective *objective = xcalloc(1, sizeof(*objective));
	size_t count = model_count(model), tensor_count;
	const struct tensor *tensors = model_tensors(model, &tensor_count);

	*objective = (struct objective){ .penalty = *penalty,
					 .traits = model_traits(model),
					 .count = count,
					 .penalised = xcalloc(count, sizeof(float)),
					 .model = model,
					 .data = data,
					 .sum = xcalloc(count, sizeof(double)),
					 .work = xaligned(3 * count * sizeof(float)) };
	objective->index = shard_fixed(shard, &objective->samples, &objective->total);
	objective->share = (double)objective->samples / (double)objective->total;
	objective->outputs = xcalloc(3 * objective->traits.outputs, sizeof(float));
	for (size_t t = 0; t < tensor_count; t++)
		for (size_t i = 0; i < tensors[t].count; i++)
			objective->penalised[tensors[t].offset + i] = tensors[t].shape.rank > 1;
	if (objective->traits.linear)
		gather_rows(objective);
	else
		reserve_batch(objective);
	return objective;
}

void objective_outputs(const struct objective *objective, size_t sample, const float *weight,
		       float *outputs)
{
	const struct model_traits *traits = &objective->traits;
	const struct sparse_row *row = &objective->rows[sample];

	for (size_t o = 0; o < traits->outputs; o++) {
		const float *w = weight + o * traits->inputs;
		double sum = traits->bias ? weight[traits->outputs * traits->inputs + o] : 0;

		for (size_t k = 0; k < row->count; k++)
			sum += (double)row->value[k] * w[row->index[k]];
		outputs[o] = (float)sum;
	}
}

/* Adds the gradient of a sample to objective->sum, given the derivatives of its outputs. */
static void add_gradient(struct objective *objective, size_t sample, const float *slopes)
{
	const struct model_traits *traits = &objective->traits;
	const struct sparse_row *row = &objective->rows[sample];

	for (size_t o = 0; o < traits->outputs; o++) {
		double *sum = objective->sum + o * traits->inputs, slope = slopes[o];

		if (slope == 0)
			continue;
		for (size_t k = 0; k < row->count; k++)
			sum[row->index[k]] += slope * row->value[k];
		if (traits->bias)
			objective->sum[traits->outputs * traits->inputs + o] += slope;
	}
}

/* Adds a sample's loss to *score. With `derives`, replaces the outputs with their derivatives. */
static void add_loss(const struct objective *objective, size_t sample, float *outputs, bool derives,
		     struct score *score)
{
	objective->traits.loss->evaluate(
		&(struct loss_call){ .logits = outputs,
				     .targets = objective->targets + sample,
				     .rows = 1,
				     .outputs = objective->traits.outputs,
				     .scale = 1,
				     .dlogits = derives ? outputs : NULL },
		score);
}

/* A pass over the samples rows[count], or over the first `count` if `rows` is NULL. */
struct pass {
	const uint32_t *rows;
	size_t count;
	const float *weight;
	bool derives; /* adds the samples' gradients to objective->sum */
};

static struct score pass_linear(struct objective *objective, const struct pass *pass)
{
	struct score score = { .count = pass->count };

	for (size_t i = 0; i < pass->count; i++) {
		size_t sample = pass->rows ? pass->rows[i] : i;

		objective_outputs(objective, sample, pass->weight, objective->outputs);
		add_loss(objective, sample, objective->outputs, pass->derives, &score);
		if (pass->derives)
			add_gradient(objective, sample, objective->outputs);
	}
	return score;
}

static struct score pass_model(struct objective *objective, const struct pass *pass)
{
	SCOPED_FREE uint32_t *index = xcalloc(objective->traits.max_batch, sizeof(*index));
	struct batch *batch = &objective->batch;
	struct score score = { 0 }, part;

	batch->total = 1;
	batch->training = pass->derives;
	for (size_t at = 0; at < pass->count; at += batch->count) {
		batch->count = numbers_min(pass->count - at, objective->traits.max_batch);
		for (size_t i = 0; i < batch->count; i++)
			index[i] = objective->index[pass->rows ? pass->rows[at + i] : at + i];
		dataset_gather(objective->data, index, batch);
		model_forward(objective->model, pass->weight, batch, &part);
		score_add(&score, &part);
		if (!pass->derives)
			continue;
		model_backward(objective->model, pass->weight, batch, objective->work,
			       backend_ignore_ready, NULL);
		for (size_t k = 0; k < objective->count; k++)
			objective->sum[k] += objective->work[k];
	}
	return score;
}

static struct score run_pass(struct objective *objective, const struct pass *pass)
{
	double begin = clock_now();
	struct score score;

	if (pass->derives)
		memset(objective->sum, 0, objective->count * sizeof(*objective->sum));
	score = objective->traits.linear ? pass_linear(objective, pass)
					 : pass_model(objective, pass);
	objective->busy_s += clock_now() - begin;
	return score;
}

/* Writes scale * objective->sum plus the gradient of this rank's L2 term at x. */
static void write_sum(const struct objective *objective, double scale, const float *x, float *out)
{
	double l2 = objective->share * objective->penalty.l2;

	for (size_t k = 0; k < objective->count; k++)
		out[k] = (float)(scale * objective->sum[k] + l2 * objective->penalised[k] * x[k]);
}

static double penalty_of(const struct objective *objective, const float *weight, double l1,
			 double l2)
{
	double sum = 0;

	for (size_t k = 0; k < objective->count; k++) {
		double size = fabsf(objective->penalised[k] * weight[k]);

		sum += (l1 + l2 / 2 * size) * size;
	}
	return sum;
}

double objective_estimate(struct objective *objective, const uint32_t *rows, size_t count,
			  const float *weight, float *grad)
{
	struct score score = run_pass(objective, &(struct pass){ rows, count, weight, grad });
	double scale = count ? objective->share / (double)count : 0;

	if (grad)
		write_sum(objective, scale, weight, grad);
	return scale * score.loss_sum / (double)objective->data->labels +
	       objective->share * penalty_of(objective, weight, 0, objective->penalty.l2);
}

double objective_value(struct objective *objective, const float *weight, float *grad)
{
	return objective_estimate(objective, NULL, objective->samples, weight, grad);
}

double objective_l1(const struct objective *objective, const float *weight, float *grad)
{
	double l1 = objective->share * objective->penalty.l1;

	for (size_t k = 0; grad && k < objective->count; k++)
		grad[k] += (float)l1 * objective->penalised[k] *
			   (float)((weight[k] > 0) - (weight[k] < 0));
	return penalty_of(objective, weight, l1, 0);
}

static double largest(const float *x, size_t count)
{
	float most = 0;

	for (size_t i = 0; i < count; i++)
		most = fabsf(x[i]) > most ? fabsf(x[i]) : most;
	return most;
}

static void hessian_linear(struct objective *objective, const float *weight, const float *vector)
{
	size_t outputs = objective->traits.outputs;
	float *above = objective->outputs, *below = above + outputs, *change = below + outputs;
	double begin = clock_now();
	struct score unused = { 0 };

	memset(objective->sum, 0, objective->count * sizeof(*objective->sum));
	for (size_t i = 0; i < objective->samples; i++) {
		double step;

		objective_outputs(objective, i, vector, change);
		if (largest(change, outputs) == 0)
			continue;
		step = OUTPUT_STEP / largest(change, outputs);
		objective_outputs(objective, i, weight, above);
		for (size_t o = 0; o < outputs; o++) {
			below[o] = (float)(above[o] - step * change[o]);
			above[o] = (float)(above[o] + step * change[o]);
		}
		add_loss(objective, i, above, true, &unused);
		add_loss(objective, i, below, true, &unused);
		for (size_t o = 0; o < outputs; o++)
			change[o] = (float)((above[o] - below[o]) / (2 * step));
		add_gradient(objective, i, change);
	}
	objective->busy_s += clock_now() - begin;
}

void objective_hessian(struct objective *objective, const float *weight, const float *vector,
		       float *product)
{
	size_t count = objective->count;
	float *moved = objective->work + count, *below = moved + count;
	double size = largest(vector, count), step = size > 0 ? WEIGHT_STEP / size : 1;

	if (objective->traits.linear) {
		hessian_linear(objective, weight, vector);
		write_sum(objective, 1 / (double)objective->total, vector, product);
		return;
	}
	for (size_t k = 0; k < count; k++)
		moved[k] = (float)(weight[k] - step * vector[k]);
	objective_value(objective, moved, below);
	for (size_t k = 0; k < count; k++)
		moved[k] = (float)(weight[k] + step * vector[k]);
	objective_value(objective, moved, product);
	for (size_t k = 0; k < count; k++)
		product[k] = (float)((product[k] - below[k]) / (2 * step));
}

void objective_squares(const struct objective *objective, float *squares)
{
	const struct model_traits *traits = &objective->traits;
	SCOPED_FREE double *sums = xcalloc(traits->inputs, sizeof(*sums));

	for (size_t i = 0; i < objective->samples; i++) {
		const struct sparse_row *row = &objective->rows[i];

		for (size_t k = 0; k < row->count; k++)
			sums[row->index[k]] += (double)row->value[k] * row->value[k];
	}
	for (size_t k = 0; k < objective->count; k++)
		squares[k] = (float)(k < traits->outputs * traits->inputs
					     ? sums[k % traits->inputs] / (double)objective->total
					     : objective->share);
}

struct score objective_score(struct objective *objective, const float *weight)
{
	const struct penalty *penalty = &objective->penalty;
	struct score score = run_pass(
		objective, &(struct pass){ .count = objective->samples, .weight = weight });

	score.loss_sum +=
		(double)score.count * penalty_of(objective, weight, penalty->l1, penalty->l2);
	return score;
}

void objective_free(struct objective *objective)
{
	if (!objective)
		return;
	free(objective->penalised);
	free(objective->index);
	free(objective->batch.x);
	free(objective->batch.rows);
	free(objective->batch.targets);
	free(objective->columns);
	free(objective->sum);
	free(objective->work);
	free(objective->outputs);
	free(objective);
}
