/* Loads the job of a trained model, and passes both to a command. */
#include "cmd/trained/trained.h"

#include "cmd/cli/cmd.h"
#include "cmd/cli/job_flags.h"
#include "cmd/cli/output.h"
#include "cmd/recipe/job_adapters.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_record.h"
#include "cmd/recipe/shard_files.h"
#include "cmd/train/inputs/train_environment.h"
#include "cmd/train/inputs/train_snapshot.h"
#include "cmd/trained/trained_data.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/config/opt.h"
#include "lib/config/recipe.h"
#include "lib/rundir/runs.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "runtime/data/core/data.h"
#include "runtime/data/schema/stored.h"
#include "runtime/infer/predict.h"

/* True if the model's file records that its inputs are scaled. */
static bool has_scale(const char *model)
{
	SCOPED_JSON struct json *schema = NULL;
	const struct json *inputs;

	if (predict_schema(&schema, model, IGNORE_ERROR) < 0 || !schema)
		return false;
	inputs = json_get(schema, "inputs");
	for (size_t i = 0; i < json_size(inputs); i++)
		if (json_get(json_at(inputs, i), "scale"))
			return true;
	return false;
}

/* True if the recipe, which is not that of a run, leaves it to the default to scale numbers. */
static bool scales_by_default(const struct job_load *load)
{
	const struct data_format *format = PART_AS(&load->job.data, struct data_format);

	return !load->recorded && format && format->standardises &&
	       !settings_find(&load->given, "data.standardise") &&
	       recipe_is(&load->resolved, "data.standardise", "yes");
}

/* Reads the recipe. Numbers stay as they are for a model that was trained so, by another program or
 * before standardising was the default. */
static int load_recipe(struct job_load *load, const struct trained *trained)
{
	const struct job_load fresh = *load;
	struct job_flags raw = trained->flags;
	int status = job_load(load, trained->recipe, &trained->flags);

	if (status < 0 || !scales_by_default(load) || has_scale(trained->model))
		return status;
	log_info("the model file has no scaling parameters, so numeric features are left unscaled "
		 "(see data.standardise in dstrain-tables(5))");
	job_load_release(load);
	*load = fresh;
	raw.set = job_flags_set_with(&trained->flags, "data.standardise=no");
	status = job_load(load, trained->recipe, &raw);
	opt_texts_release(&raw.set);
	return status;
}

/* Reads the model's schema. Returns true if evaluation then has all the files that it needs. Sets
 * *has_folders if the data format reads folders of images. */
static bool read_schema(struct trained *trained, const struct trained_flags *flags,
			bool *has_folders)
{
	struct job_load load = { .trained = true, .recorded = !flags->job.recipe, .alone = true };
	struct error ignored; /* reported when the recipe and the weights are read */
	bool enough = job_load(&load, trained->recipe, &flags->job) == 0 &&
		      job_record_schema(&trained->schema, &load, trained->model, &ignored) == 0 &&
		      stored_is_complete(trained->schema) && trained_data_exist(&load);

	*has_folders = load.job.data.entry && PART_AS(&load.job.data, struct data_format)->folders;
	job_load_release(&load);
	return enough;
}

/* Warns if the current files differ from the run's snapshot. `current`: they are used instead. */
static int load_snapshot(struct code_snapshot *code, const struct code_source *source,
			 const char *run, bool current, struct error *err)
{
	SCOPED_BUF struct buf names = { 0 };

	if (code_snapshot_load(code, run, err) < 0) {
		if (!current)
			return error_prefix(err, "the run's code snapshot is damaged (pass "
						 "--allow-changes to use the current files)");
		log_warn("the run's code snapshot is damaged: %s", err->text);
	} else if (code->path && code_snapshot_compare(code, source, &names)) {
		log_warn(current ? "using the current files, which differ from the run's code "
				   "snapshot: %s"
				 : "using the run's code snapshot, without your changes to %s; "
				   "pass --allow-changes to use the current files",
			 buf_text(&names));
	}
	return 0;
}

static int use_with_snapshot(const struct trained *trained, struct job_load *load,
			     const struct trained_flags *flags, trained_use *use, struct error *err)
{
	SCOPED(code_source_release) struct code_source source = train_snapshot_source(&load->job);
	bool current =
		!load->recorded || flags->allow_changes || job_record_is_set(load, "model.script");
	SCOPED(code_snapshot_release) struct code_snapshot code = { 0 };
	int status = 0;

	if (source.is_script && trained->run)
		status = load_snapshot(&code, &source, trained->run, current, err);
	load->job.snapshot = current ? NULL : code.path;
	load->job.private_file = trained->private_file;
	if (status == 0 && load->job.script.file)
		status = train_environment_enter(load, current ? NULL : trained->run, err);
	if (status == 0)
		status = use(trained, &load->job, flags, err);
	load->job.snapshot = NULL;
	return status;
}

static int use_with_job(struct trained *trained, const struct trained_flags *flags, bool alone,
			trained_use *use)
{
	SCOPED(job_load_release)
	struct job_load load = { .trained = true, .recorded = !flags->job.recipe };
	const char *data = flags->job.data;
	bool has_folders;
	struct error err;

	load.alone = read_schema(trained, flags, &has_folders) || alone;
	trained->flags = flags->job;
	if (data && has_folders)
		trained->flags.data = trained->data = shard_files_unwrap(
			data, json_get(json_get(trained->schema, "label"), "classes"));
	if (load_recipe(&load, trained) < 0) {
		job_load_report(&load);
		return EXIT_USAGE;
	}
	if (job_load_check_adapters(&load, trained->run, &err) < 0)
		return output_failure(EXIT_USAGE, &err);
	if (job_adopts(&load.job)) {
		log_error("this model was trained by `%s`, and only that script can run it; load "
			  "'%s' there with safetensors.torch.load_file",
			  load.command, trained->model);
		return EXIT_FAILED;
	}
	if ((alone ? trained_data_for_inference(trained, &load, &err)
		   : trained_data_for_test(trained, &load, flags->allow_changes, &err)) < 0 ||
	    use_with_snapshot(trained, &load, flags, use, &err) < 0)
		return output_failure(EXIT_FAILED, &err);
	return EXIT_DONE;
}

static void suggest_swap(const struct flags *line)
{
	const char *first = line->operands[0], *last = line->operands[line->operand_count - 1];
	SCOPED_FREE char *run =
		first != last && file_exists(first) ? run_path(last, IGNORE_ERROR) : NULL;

	if (run)
		log_info("the run comes first; did you mean `dstrain predict %s %s%s`?",
			 shell_path(last).text, shell_path(first).text,
			 line->operand_count > 2 ? " ..." : "");
}

int trained_run(const struct trained_flags *flags, enum trained_purpose purpose, trained_use *use)
{
	SCOPED(trained_release) struct trained trained = { 0 };
	struct error err;
	int status = trained_find(&trained, flags->common.operands[0], flags->job.recipe, &err);

	if (status == EXIT_DONE)
		status = trained_find_private(&trained, flags->host, &err);
	if (status == EXIT_DONE)
		status = use_with_job(&trained, flags, purpose == TRAINED_INFERENCE, use);
	else
		log_error("%s", err.text);
	if (status == EXIT_USAGE && !trained.recipe)
		suggest_swap(&flags->common);
	return status;
}
