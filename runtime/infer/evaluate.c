/* Evaluation of a model on the test data. */
#include "runtime/infer/evaluate.h"

#include <math.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/protocol/eval_metrics.h"
#include "lib/system/log.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/dataset_load.h"
#include "runtime/data/core/loader.h"
#include "runtime/infer/frozen.h"
#include "runtime/job/job.h"
#include "runtime/job/job_parallel.h"
#include "runtime/model/model.h"

enum { PAIRS_MOST = 500 }; /* of actual and predicted values */

static size_t largest_of(const float *outputs, size_t count)
{
	size_t best = 0;

	for (size_t i = 1; i < count; i++)
		if (outputs[i] > outputs[best])
			best = i;
	return best;
}

/* One output decides between two classes by its sign. */
void evaluate_predictions(struct model *model, const struct batch *batch, bool unseen,
			  struct class_scores *classes)
{
	size_t count;
	const float *outputs = model_outputs(model, &count);

	for (size_t i = 0; i < batch->count; i++, outputs += count) {
		size_t actual = (size_t)batch->targets[i];
		double margin = count == 1 ? outputs[0] : (double)outputs[1] - outputs[0];
		size_t predicted = count == 1 ? margin > 0 : largest_of(outputs, count);

		if (unseen) {
			classes->predicted[predicted]++;
			continue;
		}
		class_scores_note(classes, actual, predicted);
		if (classes->classes == 2)
			class_scores_note_margin(classes,
						 (struct class_margin){ margin, actual == 1 });
	}
}

/* The first samples of a batch whose classes are all known to the model, or all unseen. */
static struct batch leading_samples(const struct batch *batch, size_t classes, bool *unseen)
{
	struct batch run = *batch;

	*unseen = classes && batch->targets[0] >= (float)classes;
	for (run.count = 1; run.count < batch->count; run.count++)
		if (classes && (batch->targets[run.count] >= (float)classes) != *unseen)
			break;
	run.total = run.count;
	for (size_t i = 0; *unseen && i < run.count; i++)
		run.targets[i] = 0;
	return run;
}

struct score evaluate(struct model *model, const float *weight, struct loader *loader, size_t first,
		      size_t count, struct class_scores *classes)
{
	struct score sum = { 0 };
	size_t wrong = 0;

	while (count > 0) {
		bool unseen;
		struct batch batch = leading_samples(loader_test(loader, first, count),
						     loader_test_classes(loader), &unseen);
		struct score score = { 0 }, own;
		struct batch part = { 0 };

		while (model_micro_batch(model, &batch, &part)) {
			model_forward(model, weight, &part, &own);
			score_add(&score, &own);
			if (classes && classes->classes)
				evaluate_predictions(model, &part, unseen, classes);
		}
		if (unseen)
			wrong += batch.count;
		else
			score_add(&sum, &score);
		first += batch.count;
		count -= batch.count;
	}
	if (wrong && sum.count) /* keeps the mean loss at that of the known classes */
		sum.loss_sum *= (double)(sum.count + wrong) / (double)sum.count;
	sum.count += wrong;
	return sum;
}

size_t evaluate_classes(const struct dataset *train)
{
	return train->targets && train->labels == 1 ? train->classes : 0;
}

bool evaluate_has_perplexity(const struct model *model, const struct dataset *train)
{
	return train->labels > 1 && train->classes > 0 && !model_has_margins(model);
}

/* Zeroed is valid. */
struct parts {
	struct frozen frozen;
	struct dataset test;
	struct shard *shard;
	struct loader_params loader_params;
	struct loader *loader;
};

static int evaluate_build(struct parts *parts, const struct job *job, const char *path,
			  struct error *err)
{
	/* The loader needs training samples, although it serves only the test samples here. */
	const struct dataset *train =
		parts->frozen.train.count ? &parts->frozen.train : &parts->test;
	size_t batch = job->params.batch < train->count ? job->params.batch : train->count;
	struct loader_env loader = { .params = &parts->loader_params,
				     .train = train,
				     .test = &parts->test,
				     .seed = job->params.seed };

	parts->loader_params = job->loader_params;
	parts->loader_params.prefetch = PREFETCH_NO;
	loader.shard = parts->shard = shard_new(&job->shard, train, batch, 0, 1, job->params.seed);
	if (loader_new(&parts->loader, &loader, err) < 0)
		return -1;
	return frozen_build(&parts->frozen, job, job_part_batch(job, batch), path, err);
}

static void parts_release(struct parts *parts)
{
	loader_free(parts->loader);
	shard_free(parts->shard);
	dataset_release(&parts->test);
	frozen_release(&parts->frozen);
}

/* Returns the actual and predicted values of evenly spaced test samples, in the label's unit. */
static struct json *regression_pairs(const struct parts *parts)
{
	const struct frozen *frozen = &parts->frozen;
	size_t count = numbers_min(parts->test.count, PAIRS_MOST), outputs;
	double scale = sqrt(dataset_loss_scale(&frozen->train)), shift = frozen->train.target_shift;
	struct json *json = json_object_new();
	struct json *actual = json_add_array(json, "actual");
	struct json *predicted = json_add_array(json, "predicted");

	for (size_t i = 0; i < count; i++) {
		struct batch batch = *loader_test(parts->loader, i * parts->test.count / count, 1);
		struct score ignored;

		model_forward(frozen->model, frozen->weight, &batch, &ignored);
		json_add_real(actual, NULL, batch.targets[0] * scale + shift);
		json_add_real(predicted, NULL,
			      model_outputs(frozen->model, &outputs)[0] * scale + shift);
	}
	return json;
}

int evaluate_builtin(struct evaluation *out, const struct job *job, const char *path,
		     struct error *err)
{
	SCOPED(parts_release) struct parts parts = { 0 };
	const struct frozen *frozen = &parts.frozen;
	const struct dataset *train = &frozen->train, *test = &parts.test;
	const struct json *names;
	bool single;

	if (frozen_load(&parts.frozen, job, err) < 0 ||
	    dataset_load(&job->data, job->params.seed, NULL, &parts.test, err) < 0)
		return -1;
	if (test->count == 0)
		return error_set(err, "the recipe has no test data; pass a test file with --data");
	if (evaluate_build(&parts, job, path, err) < 0)
		return -1;
	/* The training split may consist of metadata alone. */
	single = test->targets && test->labels == 1;
	names = json_get(json_get(train->schema, "label"), "classes");
	*out = (struct evaluation){ .samples = test->count,
				    .parameters = model_count(frozen->model),
				    .accuracy = train->classes > 0,
				    .regression = test->targets && train->classes == 0,
				    .names = names ? json_clone(names) : NULL,
				    .majority = majority_of(train, test) };
	out->perplexity = evaluate_has_perplexity(frozen->model, train);
	class_scores_new(&out->classes, single ? train->classes : 0, true);
	out->score = evaluate(frozen->model, frozen->weight, parts.loader, 0, test->count,
			      &out->classes);
	out->score.loss_sum *= dataset_loss_scale(train);
	out->mean_loss = dataset_mean_loss(train, test);
	out->label_variance = dataset_label_variance(train, test);
	out->pairs = out->regression && single ? regression_pairs(&parts) : NULL;
	log_warn_lines(test->notes, LOG_ALWAYS);
	if (model_check(frozen->model, err) == 0)
		return 0;
	evaluation_release(out);
	return -1;
}

void evaluation_add_json(struct json *json, const struct evaluation *evaluation, bool validation)
{
	const struct class_scores *classes = &evaluation->classes;
	double count = (double)evaluation->score.count;
	struct eval_sums sums = {
		.validation = validation,
		.regression = evaluation->regression,
		.perplexity = evaluation->perplexity,
		.samples = evaluation->samples,
		.loss = evaluation->score.loss_sum / count,
		.accuracy = evaluation->accuracy ? (double)evaluation->score.correct / count : NAN,
		.label_variance = evaluation->label_variance,
		.mean_loss = evaluation->mean_loss,
		.majority_class = evaluation->majority.class,
		.majority_accuracy = evaluation->majority.accuracy,
		.classes = classes,
		.names = evaluation->names,
	};

	json_add_count(json, "parameters", evaluation->parameters);
	eval_metrics_add(json, &sums);
	if (evaluation->pairs)
		json_add(json, "predictions", json_clone(evaluation->pairs));
	if (classes->classes == 0)
		return;
	class_scores_add_means(json_add_object(json, "class_means"), classes);
	json_add(json, "classes", class_scores_json(classes, evaluation->names));
	class_scores_add_confusion(json, classes);
}

void evaluation_release(struct evaluation *evaluation)
{
	class_scores_release(&evaluation->classes);
	json_free(evaluation->names);
	json_free(evaluation->pairs);
	*evaluation = (struct evaluation){ 0 };
}
