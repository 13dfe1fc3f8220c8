/* Finds the trained model that a command names by a run, a checkpoint or a file. */
#include "cmd/trained/trained.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cmd/cli/cmd.h"
#include "cmd/cli/job_flags.h"
#include "cmd/cli/output.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_record.h"
#include "cmd/recipe/shard_files.h"
#include "cmd/train/train_environment.h"
#include "cmd/train/train_snapshot.h"
#include "cmd/trained/trained_data.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/checkpoint/manifest.h"
#include "lib/checkpoint/private.h"
#include "lib/config/opt.h"
#include "lib/config/recipe.h"
#include "lib/rundir/collect.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/rundir.h"
#include "lib/rundir/runs.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "runtime/data/core/data.h"
#include "runtime/data/table/stored.h"
#include "runtime/infer/predict.h"

#define MODEL "model.safetensors"

/* Sets the run and the recipe, if `dir` is RUN/checkpoints/step-N. */
static void find_run_of(struct trained *out, const char *dir)
{
	char *recipe = path_join(dir, "../../" RUNDIR_RECIPE);

	if (file_exists(recipe)) {
		out->run = path_join(dir, "../..");
		out->recipe = recipe;
	} else {
		free(recipe);
	}
}

/* Names the checkpoint, where the run has compared its evaluations. */
static void log_best(const struct manifest *manifest)
{
	char text[BEST_TEXT];

	if (manifest->best.step == manifest->step)
		log_info("step %llu has the best validation score, %s",
			 (unsigned long long)manifest->step, best_show(text, &manifest->best));
}

static int find_in_run(struct trained *out, const char *word, struct error *err)
{
	char *run = run_path(word, err), *chosen;
	struct manifest manifest = { 0 };

	if (!run && (run_file_exists(word, "config.json") ||
		     run_file_exists(word, "adapter_config.json"))) {
		error_set(err,
			  "'%s' is a folder for Transformers or peft, not a run; pass the run that "
			  "it was exported from (see `dstrain ps`)",
			  word);
		return EXIT_USAGE;
	}
	if (!run) {
		error_prefix(err, "no safetensors file or checkpoint");
		return EXIT_USAGE;
	}
	chosen = rundir_best_checkpoint(run, &manifest, err);
	if (chosen) {
		out->model = path_join(chosen, MODEL);
		out->recipe = path_join(run, RUNDIR_RECIPE);
		out->run = xstrdup(run);
		out->step = manifest.step;
		out->samples = manifest.samples;
		log_best(&manifest);
	}
	manifest_release(&manifest);
	free(chosen);
	free(run);
	return out->model ? EXIT_DONE : EXIT_FAILED;
}

static int find_in_checkpoint(struct trained *out, const char *dir, struct error *err)
{
	struct manifest manifest = { 0 };
	int status = EXIT_DONE;

	if (manifest_read(&manifest, dir, err) < 0) {
		error_prefix(err, "checkpoint '%s'", dir);
		status = EXIT_FAILED;
	} else {
		out->model = path_join(dir, MODEL);
		find_run_of(out, dir);
		out->step = manifest.step;
		out->samples = manifest.samples;
	}
	manifest_release(&manifest);
	return status;
}

static int refuse_recipe(const char *path, struct error *err)
{
	struct job_load load = { .trained = true, .alone = true };
	const struct job_flags none = { 0 };
	const char *name = job_load(&load, path, &none) == 0 ? load.job.params.name : NULL;

	error_set(err,
		  "'%s' is a recipe, not a trained model; pass the name of its run%s%s%s (see "
		  "`dstrain ps`)",
		  path, name ? ", such as '" : "", name ? name : "", name ? "'" : "");
	job_load_release(&load);
	return EXIT_USAGE;
}

static int trained_find(struct trained *out, const char *word, struct error *err)
{
	struct stat about;
	char *dir;

	if (run_file_exists(word, "manifest.json"))
		return find_in_checkpoint(out, word, err);
	if (stat(word, &about) < 0 || S_ISDIR(about.st_mode))
		return find_in_run(out, word, err);
	dir = path_parent(word);
	out->model = xstrdup(word);
	find_run_of(out, dir);
	free(dir);
	return EXIT_DONE;
}

/* `recipe` (may be NULL) is used in place of the run's. */
static int find_with_recipe(struct trained *out, const char *word, const char *recipe,
			    struct error *err)
{
	int status = trained_find(out, word, err);

	if (status == EXIT_DONE && recipe) {
		free(out->recipe);
		out->recipe = xstrdup(recipe);
	}
	if (status == EXIT_DONE && !out->recipe &&
	    (path_has_suffix(word, ".yaml") || path_has_suffix(word, ".yml")))
		return refuse_recipe(word, err);
	if (status == EXIT_DONE && !out->recipe) {
		error_set(err, "'%s' is not in a run directory; specify its recipe with --recipe",
			  word);
		status = EXIT_USAGE;
	}
	return status;
}

/* Selects the private layers of `host` (may be NULL) in the checkpoint of the model. */
static int find_private(struct trained *out, const char *host, struct error *err)
{
	char *dir = path_parent(out->model);
	struct manifest manifest = { 0 };
	struct error ignored;
	const char *name;
	int status = EXIT_USAGE;

	if (strcmp(path_base(out->model), MODEL) == 0 &&
	    manifest_parse(&manifest, dir, &ignored) == 0 && private_in(&manifest)) {
		name = private_select(&manifest, host, err);
		out->private_file = name ? path_join(dir, name) : NULL;
		status = name ? EXIT_DONE : EXIT_USAGE;
	} else if (host) {
		error_set(err, "--host: '%s' has no private layers (sync.only); omit --host",
			  out->model);
	} else {
		status = EXIT_DONE;
	}
	manifest_release(&manifest);
	free(dir);
	return status;
}

static void trained_release(struct trained *trained)
{
	free(trained->model);
	free(trained->private_file);
	free(trained->recipe);
	free(trained->run);
	free(trained->data);
	json_free(trained->schema);
	*trained = (struct trained){ 0 };
}

/* True if the model's file records that its inputs are scaled. */
static bool has_scale(const char *model)
{
	struct json *schema = NULL;
	struct error ignored;
	const struct json *inputs;
	bool scaled = false;

	if (predict_schema(&schema, model, &ignored) < 0 || !schema)
		return false;
	inputs = json_get(schema, "inputs");
	for (size_t i = 0; inputs && i < json_size(inputs); i++)
		scaled = scaled || json_get(json_at(inputs, i), "scale");
	json_free(schema);
	return scaled;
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
		 "(see data.standardise in dstrain-data(5))");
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

static void warn_changed_code(const struct code_source *source, const char *run)
{
	struct code_snapshot code = { 0 };
	struct buf names = { 0 };
	struct error why;

	if (code_snapshot_load(&code, run, &why) < 0)
		log_warn("the run's code snapshot is damaged: %s", why.text);
	else if (code.path && code_snapshot_compare(&code, source, &names))
		log_warn("using the current files, which differ from the run's code snapshot: %s",
			 buf_text(&names));
	buf_release(&names);
	code_snapshot_release(&code);
}

static int use_with_snapshot(const struct trained *trained, struct job_load *load,
			     const struct trained_flags *flags, trained_use *use, struct error *err)
{
	struct code_source source = train_snapshot_source(&load->job);
	bool current =
		!load->recorded || flags->allow_changes || job_record_is_set(load, "model.script");
	struct code_snapshot code = { 0 };
	int status = 0;

	if (!current)
		status = train_snapshot_for_eval(&code, &load->job, trained->run, err);
	else if (source.is_script && trained->run)
		warn_changed_code(&source, trained->run);
	code_source_release(&source);
	load->job.snapshot = code.path;
	load->job.private_file = trained->private_file;
	if (status == 0 && load->job.script.file)
		status = train_environment_enter(load, current ? NULL : trained->run, err);
	if (status == 0)
		status = use(trained, &load->job, flags, err);
	load->job.snapshot = NULL;
	code_snapshot_release(&code);
	return status;
}

static int use_with_job(struct trained *trained, const struct trained_flags *flags, bool alone,
			trained_use *use)
{
	struct job_load load = { .trained = true, .recorded = !flags->job.recipe };
	const char *data = flags->job.data;
	bool has_folders;
	struct error err;
	int status = EXIT_DONE;

	load.alone = read_schema(trained, flags, &has_folders) || alone;
	trained->flags = flags->job;
	if (data && has_folders)
		trained->flags.data = trained->data = shard_files_unwrap(
			data, json_get(json_get(trained->schema, "label"), "classes"));
	if (load_recipe(&load, trained) < 0) {
		job_load_report(&load);
		status = EXIT_USAGE;
	} else if (job_record_check_adapters(&load, trained->run, &err) < 0) {
		status = output_failure(EXIT_USAGE, &err);
	} else if (job_adopts(&load.job)) {
		log_error("this model was trained by `%s`, and only that script can run it; load "
			  "'%s' "
			  "there with safetensors.torch.load_file",
			  load.command, trained->model);
		status = EXIT_FAILED;
	} else if ((alone ? trained_data_for_inference(trained, &load, &err)
			  : trained_data_for_test(trained, &load, flags->allow_changes, &err)) <
			   0 ||
		   use_with_snapshot(trained, &load, flags, use, &err) < 0) {
		status = output_failure(EXIT_FAILED, &err);
	}
	job_load_release(&load);
	return status;
}

static int run_with(const struct trained_flags *flags, bool alone, trained_use *use)
{
	struct trained trained = { 0 };
	struct error err;
	int status = find_with_recipe(&trained, flags->common.operands[0], flags->job.recipe, &err);

	if (status == EXIT_DONE)
		status = find_private(&trained, flags->host, &err);
	if (status == EXIT_DONE)
		status = use_with_job(&trained, flags, alone, use);
	else
		log_error("%s", err.text);
	trained_release(&trained);
	return status;
}

int trained_run(const struct trained_flags *flags, trained_use *use)
{
	return run_with(flags, false, use);
}

int trained_run_alone(const struct trained_flags *flags, trained_use *use)
{
	return run_with(flags, true, use);
}
