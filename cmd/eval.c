/* dstrain eval: computes a trained model's loss and accuracy on test data, on this machine. */
#include <math.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cmd/cli/job_flags.h"
#include "cmd/cli/output.h"
#include "cmd/cli/scores.h"
#include "cmd/cli/train_flags.h"
#include "cmd/commands.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_record.h"
#include "cmd/trained/trained.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"
#include "lib/checkpoint/best.h"
#include "lib/protocol/class_scores.h"
#include "lib/protocol/eval_metrics.h"
#include "lib/rundir/inputs.h"
#include "lib/rundir/result.h"
#include "lib/system/divert.h"
#include "lib/system/log.h"
#include "runtime/backend/evaluate_file.h"
#include "runtime/data/npy.h"
#include "runtime/job/job.h"

enum { MANY = 20, WORST = 10 };

static void add_ratios(struct table *table, const struct json *from)
{
	table_add(table, "%.2f %%", 100 * json_get_real(from, "precision", NAN));
	table_add(table, "%.2f %%", 100 * json_get_real(from, "recall", NAN));
	table_add(table, "%.2f %%", 100 * json_get_real(from, "f1", NAN));
}

static void class_table_add(struct table *table, const struct json *class, bool mistakes)
{
	const char *other = json_get_text(class, "mistaken_for");
	char text[CLASS_TEXT];

	table_add(table, "%s", class_show(text, json_get_text_or(class, "class", "?")));
	table_add(table, "%llu", json_get_count(class, "count", 0));
	add_ratios(table, class);
	if (mistakes && other)
		table_add(table, "%s (%llu)", class_show(text, other),
			  json_get_count(class, "mistaken", 0));
	else if (mistakes)
		table_add(table, "-");
}

static int compare(const void *a, const void *b)
{
	double one = json_get_real(*(const struct json *const *)a, "f1", 0),
	       two = json_get_real(*(const struct json *const *)b, "f1", 0);

	return (one > two) - (one < two);
}

static bool any_mistakes(const struct json *classes)
{
	for (size_t i = 0; i < json_size(classes); i++)
		if (json_get(json_at(classes, i), "mistaken_for"))
			return true;
	return false;
}

/* Prints `classes` (from class_scores_json) and `means` (from class_scores_add_means). Shows only
 * the worst classes if there are many, and nothing if there are none. */
static void class_table_print(const struct json *classes, const struct json *means)
{
	size_t count = json_size(classes), shown = count > MANY ? WORST : count;
	SCOPED_FREE const struct json **order = NULL;
	bool mistakes = any_mistakes(classes);
	struct table table = { .align = mistakes ? "lrrrrl" : "lrrrr" };

	if (count == 0)
		return;
	order = xcalloc(count, sizeof(*order));
	for (size_t i = 0; i < count; i++)
		order[i] = json_at(classes, i);
	if (shown < count)
		qsort(order, count, sizeof(*order), compare);
	table_head(&table, (const char *const[]){ "class", "samples", "precision", "recall", "F1",
						  mistakes ? "mistaken for" : NULL, NULL });
	for (size_t i = 0; i < shown; i++)
		class_table_add(&table, order[i], mistakes);
	table_add(&table, "macro average");
	table_add(&table, "%s", "");
	add_ratios(&table, means);
	if (mistakes)
		table_add(&table, "-");
	printf("\n");
	output_table(&table);
	if (shown < count)
		printf("showing the %zu lowest-F1 classes of %zu; use --json for all\n", shown,
		       count);
}

static void eval_print_text(const struct json *json)
{
	struct table table = { .align = "ll" };
	SCOPED_FREE char *model = output_path(json_get_text(json, "model"), false);

	table_add_pair(&table, "model", "%s, %llu parameters", model,
		       json_get_count(json, "parameters", 0));
	table_add_pair(&table, "samples", "%llu", json_get_count(json, "samples", 0));
	scores_add_rows(&table, json, NULL, "loss");
	output_table(&table);
	class_table_print(json_get(json, "classes"), json_get(json, "class_means"));
}

/* Hashes the existing files of the recipe with these flags. Returns true if the recipe selects a
 * checkpoint. Sets *array as npy_array_name does for the test data. Errors were reported when the
 * model was evaluated. */
static bool read_recipe_inputs(struct inputs *out, char **array, const char *recipe, bool recorded,
			       const struct job_flags *flags)
{
	SCOPED(job_load_release)
	struct job_load load = { .trained = true, .recorded = recorded, .alone = true };
	bool valid = job_load(&load, recipe, flags) == 0;

	if (valid && out && job_record_collect(out, &load, IGNORE_ERROR) < 0)
		inputs_release(out);
	*array = valid ? npy_array_name(&load.job.data, DATA_TEST, NULL) : NULL;
	return valid && load.job.params.best != BEST_NONE;
}

/* True if `now` evaluates on the samples that the run evaluated on. `was` and `is` are the test
 * arrays of the recipe without and with the flags, or NULL. */
static bool is_evaluated(const struct input_history *history, const struct inputs *now,
			 const char *was, const char *is)
{
	const struct inputs *last = input_history_last(history);

	if (was && is && strcmp(was, is) != 0)
		return input_history_find(history, "data.test", now, "data.test");
	if (was && !inputs_have(last, "data.test", NULL)) /* in the training archive */
		for (size_t i = 0; i < now->count; i++)
			if (strcmp(now->files[i].key, "data.test.x") == 0 &&
			    inputs_have(last, "data.train.x", now->files[i].digest))
				return true;
	if (inputs_have(now, "data.test", NULL))
		return input_history_find(history, "data.test", now, "data.test");
	if (inputs_have(now, "data.train", NULL))
		return input_history_find(history, "data.train", now, "data.train");
	return true; /* a script or a generator provides them */
}

/* Classifies the evaluation data by content: "training" if the model was trained on any of the
 * files; "validation" if they were used to select it, through checkpoint.best or a sweep; otherwise
 * "test". `run` may be NULL, and `step` may be 0 if unknown. */
static const char *split_name(const char *recipe, const char *run, uint64_t step,
			      const struct job_flags *flags)
{
	SCOPED(input_history_release) struct input_history history = { 0 };
	SCOPED(inputs_release) struct inputs named = { 0 }, now = { 0 };
	const struct job_flags none = { 0 };
	SCOPED_FREE char *was = NULL, *is = NULL;
	bool selects;

	if (run)
		input_history_read(&history, run, step ? step : UINT64_MAX, IGNORE_ERROR);
	selects = read_recipe_inputs(history.count ? NULL : &named, &was, recipe, !flags->recipe,
				     &none) ||
		  (run && result_is_validation(run));
	if (history.count == 0) /* without a record, the files that the recipe names must do */
		input_history_add(&history, &named);
	read_recipe_inputs(&now, &is, recipe, !flags->recipe, flags);
	if (input_history_find(&history, "data.train", &now, "data.test"))
		return "training";
	return eval_split(selects && is_evaluated(&history, &now, was, is));
}

static int print_evaluation(const struct trained *trained, const struct job *job,
			    const struct trained_flags *flags, struct error *err)
{
	struct evaluation evaluation;
	int status;

	divert_begin();
	status = evaluate_file(&evaluation, job, trained->model, err);
	divert_end();
	if (status == 0) {
		const char *split =
			split_name(trained->recipe, trained->run, trained->step, &trained->flags);
		bool validation = strcmp(split, "validation") == 0;
		SCOPED_JSON struct json *json = json_object_new();

		json_add_text(json, "model", trained->model);
		if (flags->host)
			json_add_text(json, "host", flags->host);
		json_add_count(json, "step", trained->step);
		evaluation_add_json(json, &evaluation, validation);
		json_add_text(json, "split", split);
		if (trained->overlap)
			json_add_bool(json, "test_may_overlap_train", true);
		if (flags->common.json)
			output_json(json);
		else
			eval_print_text(json);
		if (validation)
			log_info("this validation data was used to select the model, so the scores "
				 "are optimistic; for a test score, pass --data with a file that "
				 "the run has not used");
		if (flags->host && shard_splits_labels(&job->shard))
			log_info("these scores cover all test samples, whereas the run tested this "
				 "model on its own part of them (data.shard)");
		scores_warn(json, NULL);
	}
	evaluation_release(&evaluation);
	return status;
}

static int eval(const struct flags *common)
{
	return trained_run(FLAGS_AS(common, struct trained_flags), TRAINED_EVALUATION,
			   print_evaluation);
}

#define TO(field) offsetof(struct trained_flags, field)

static const struct flag eval_flag_table[] = {
	{ FLAG_SET(TO(job.set)) },
	{ FLAG_ALLOW_CHANGES(TO(allow_changes)) },
	{ FLAG_RECIPE(TO(job.recipe)) },
	{ FLAG_HOST(TO(host)) },
	{ { "data", OPT_TEXT, TO(job.data), "", "test data; shorthand for --set data.test=FILE" },
	  "FILE" },
	{ FLAG_JSON },
	{ { 0 } },
};

static const struct help_item eval_examples[] = {
	{ "eval runs/iris", "Evaluate on the recipe's test data" },
	{ "eval runs/iris --data holdout.csv", "Evaluate on another file" },
	{ 0 },
};

const struct command eval_command = {
	.name = "eval",
	.operands = "CHECKPOINT",
	.least = 1,
	.most = 1,
	.operand_kind = OPERAND_FILE,
	.flags = eval_flag_table,
	.flags_size = sizeof(struct trained_flags),
	.summary = "Evaluate a trained model on test data",
	.details = "CHECKPOINT is a run, a checkpoint directory, or a safetensors file such as "
		   "PyTorch writes. For a run (a directory or a name from `dstrain ps`), uses the "
		   "best checkpoint if the recipe sets checkpoint.best, otherwise the latest valid "
		   "one.\n"
		   "Uses the recipe's test data unless --data or --set selects other data. Test "
		   "data that has changed since training requires --allow-changes. Runs on this "
		   "machine only.",
	.examples = eval_examples,
	.manual = "dstrain-results",
	.run = eval,
};
