/* dstrain eval: computes a trained model's loss and accuracy on test data, on this machine. */
#include <string.h>

#include "cmd/cli/class_table.h"
#include "cmd/cli/output.h"
#include "cmd/cli/scores.h"
#include "cmd/cli/train_flags.h"
#include "cmd/commands.h"
#include "cmd/trained/split.h"
#include "cmd/trained/trained.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/base/table.h"
#include "lib/system/divert.h"
#include "lib/system/log.h"
#include "runtime/backend/evaluate_file.h"
#include "runtime/job/job.h"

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
	return trained_run(FLAGS_AS(common, struct trained_flags), print_evaluation);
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
