/* Scores of a run's evaluations. */
#include "lib/rundir/evaluations.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/protocol/control.h"
#include "lib/rundir/progress_totals.h"
#include "lib/rundir/result.h"
#include "lib/system/log.h"

void evaluations_name(struct evaluations *evals, const struct control_ready *ready)
{
	json_free(evals->names);
	evals->names = json_parse(ready->classes, strlen(ready->classes), IGNORE_ERROR);
}

void evaluations_begin(struct evaluations *evals, const struct control_ready *ready,
		       bool validation)
{
	char text[CLASS_TEXT];
	SCOPED_FREE char *name = NULL, *line = NULL;

	evals->constants = (struct eval_sums){ .validation = validation,
					       .perplexity = ready->perplexity,
					       .samples = ready->test_samples,
					       .label_variance = ready->label_variance,
					       .mean_loss = ready->mean_loss,
					       .majority_class = ready->majority_class,
					       .majority_accuracy = ready->majority_accuracy };
	if (!(ready->majority_accuracy > 0.5))
		return;
	name = class_name(evals->names, ready->majority_class);
	line = xasprintf("baseline: the majority class '%s' has an accuracy of %.2f %%",
			 class_show(text, name), 100 * ready->majority_accuracy);
	log_record(line);
}

static struct class_sum *find_sum(struct evaluations *evals, uint64_t step)
{
	for (size_t i = 0; i < evals->sum_count; i++)
		if (evals->sums[i].step == step)
			return &evals->sums[i];
	return NULL;
}

int evaluations_add_classes(struct evaluations *evals, uint64_t step,
			    const struct class_scores *part, struct error *err)
{
	struct class_sum *sum = find_sum(evals, step);

	if (!sum) {
		ARRAY_APPEND(evals->sums, evals->sum_count, (struct class_sum){ .step = step });
		sum = &evals->sums[evals->sum_count - 1];
	}
	return class_scores_add(&sum->scores, part, err);
}

void evaluations_add_hosts(struct evaluations *evals, const struct json *census,
			   const struct control_step *parts, bool accuracy)
{
	const struct json *hosts = json_get(census, "hosts");

	evals->hosts = json_array_new();
	for (size_t i = 0; i < json_size(hosts); i++) {
		const struct json *host = json_at(hosts, i), *train = json_get(host, "train");
		struct json *row = json_add_object(evals->hosts, NULL);
		struct control_step sum = { 0 };

		for (size_t k = json_get_count(host, "ranks", 0); k > 0; k--, parts++) {
			sum.loss_sum += parts->loss_sum;
			sum.correct += parts->correct;
			sum.count += parts->count;
		}
		json_add_text(row, "host", json_key_at(hosts, i));
		if (train)
			json_add_count(row, "train_samples", json_get_count(train, "samples", 0));
		json_add_count(row, "samples", sum.count);
		json_add_real(row, "loss", sum.loss_sum / (double)sum.count);
		if (accuracy)
			json_add_real(row, "accuracy", (double)sum.correct / (double)sum.count);
	}
}

static void keep_model(struct evaluations *evals, const struct json *row, bool best,
		       const struct class_scores *classes)
{
	json_free(evals->model);
	json_free(evals->classes);
	evals->model = result_model(row, best);
	evals->classes = classes ? class_scores_json(classes, evals->names) : NULL;
}

void evaluations_restore(struct evaluations *evals, struct json *row, bool best)
{
	struct eval_sums sums = evals->constants;

	if (!json_get(row, "split")) { /* an earlier version wrote it, with another R2 */
		sums.loss = json_get_real(row, "loss", NAN);
		sums.accuracy = json_get_real(row, "accuracy", NAN);
		sums.names = evals->names;
		eval_metrics_add(row, &sums);
	}
	keep_model(evals, row, best, NULL);
}

void evaluations_keep_initial(struct evaluations *evals, const struct json *row)
{
	if (json_get_count(row, "samples", 0) != evals->constants.samples)
		return;
	json_free(evals->initial);
	evals->initial = result_model(row, false);
	json_remove(evals->initial, "checkpoint");
}

struct json *evaluations_finish(struct evaluations *evals, const struct progress_eval *eval,
				bool validation)
{
	struct class_sum *sum = find_sum(evals, eval->step);
	bool selects = eval->best.step > 0;
	struct eval_sums sums = evals->constants;
	struct json *row = json_object_new();

	sums.validation = validation;
	sums.loss = eval->loss;
	sums.accuracy = eval->accuracy;
	sums.classes = sum ? &sum->scores : NULL;
	sums.names = evals->names;
	json_add_text(row, "kind", "eval");
	json_add_count(row, "step", eval->step);
	json_add_count(row, "epoch", eval->epoch);
	json_add_real(row, "train_loss", eval->train_loss);
	eval_metrics_add(row, &sums);
	progress_add_worst(row, eval);
	if (evals->hosts)
		json_add(row, "per_host", TAKE(evals->hosts));
	if (sum)
		class_scores_add_means(row, &sum->scores);
	if (selects)
		json_add_bool(row, "best", eval->best.step == eval->step);
	if (eval->step == 0)
		evaluations_keep_initial(evals, row);
	else if (!selects || eval->best.step == eval->step)
		keep_model(evals, row, selects, sums.classes);
	if (sum) {
		class_scores_release(&sum->scores);
		*sum = evals->sums[--evals->sum_count];
	}
	return row;
}

void evaluations_release(struct evaluations *evals)
{
	for (size_t i = 0; i < evals->sum_count; i++)
		class_scores_release(&evals->sums[i].scores);
	free(evals->sums);
	json_free(evals->names);
	json_free(evals->initial);
	json_free(evals->model);
	json_free(evals->classes);
	*evals = (struct evaluations){ 0 };
}
