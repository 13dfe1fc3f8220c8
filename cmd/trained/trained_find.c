/* Finds the trained model that a command names by a run, a checkpoint or a file. */
#include "cmd/trained/trained_find.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "cmd/cli/cmd.h"
#include "cmd/recipe/job_load.h"
#include "cmd/report/outcome.h"
#include "cmd/report/subject.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/checkpoint/manifest.h"
#include "lib/checkpoint/private.h"
#include "lib/rundir/result.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/rundir.h"
#include "lib/rundir/runs.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

#define MODEL "model.safetensors"

/* Sets the run and the recipe, if `dir` is RUN/checkpoints/step-N. */
static void find_run_of(struct trained *out, const char *dir)
{
	SCOPED_FREE char *recipe = path_join(dir, "../../" RUNDIR_RECIPE);

	if (!file_exists(recipe))
		return;
	out->run = path_join(dir, "../..");
	out->recipe = TAKE(recipe);
}

/* Names the checkpoint, where the run has compared its evaluations. */
static void log_best(const struct manifest *manifest)
{
	char text[BEST_TEXT];

	if (manifest->best.step == manifest->step)
		log_info("step %llu has the best validation score, %s",
			 (unsigned long long)manifest->step, best_show(text, &manifest->best));
}

/* Returns the best run of the sweep in `word` or runs/`word`, or NULL. Caller frees. */
static char *best_of_sweep(const char *word)
{
	SCOPED(opt_texts_release) struct opt_texts dirs = subjects_expand(&word, 1);
	struct subject *runs = xcalloc(dirs.count, sizeof(*runs));
	size_t best = dirs.count;

	if (strcmp(dirs.values[0], word) != 0 && result_in_sweep(dirs.values[0]) &&
	    subjects_open(runs, (const char *const *)dirs.values, dirs.count, IGNORE_ERROR) == 0)
		best = outcome_best(runs, dirs.count);
	subjects_free(runs, dirs.count);
	if (best == dirs.count)
		return NULL;
	log_info("using the best run of the sweep, %s", dirs.values[best]);
	return xstrdup(dirs.values[best]);
}

/* Replaces the error for a run that has no checkpoint because its program saves its own files. */
static void explain_command(const char *run, struct error *err)
{
	SCOPED_JSON struct json *result = run_file_json(run, RUNDIR_RESULT);

	if (json_get(result, "command") && !json_get_count(result, "checkpoint_step", 0))
		error_set(err,
			  "the run has no checkpoint, because its script saves its own model; "
			  "use the files that `%s` wrote",
			  json_get_text(result, "command"));
}

static int find_in_run(struct trained *out, const char *word, struct error *err)
{
	SCOPED_FREE char *best = best_of_sweep(word), *chosen = NULL;
	SCOPED_FREE char *run = run_path(best ? best : word, err);
	SCOPED(manifest_release) struct manifest manifest = { 0 };

	if (!run && (run_file_exists(word, "config.json") ||
		     run_file_exists(word, "adapter_config.json"))) {
		error_set(err,
			  "'%s' is a folder for Transformers or peft, not a run; pass the run that "
			  "it was exported from (see `dstrain ps`)",
			  word);
		return EXIT_USAGE;
	}
	if (!run && path_has_suffix(word, ".safetensors"))
		error_set(err, "no safetensors file '%s'", word);
	if (!run)
		return EXIT_USAGE;
	if (rundir_is_unattended(run))
		log_warn("the hosts of this unattended run may have a newer model; collect it with "
			 "`dstrain status %s`",
			 shell_path(run).text);
	chosen = rundir_best_checkpoint(run, &manifest, err);
	if (chosen) {
		out->model = path_join(chosen, MODEL);
		out->recipe = path_join(run, RUNDIR_RECIPE);
		out->run = xstrdup(run);
		out->step = manifest.step;
		out->samples = manifest.samples;
		log_best(&manifest);
	} else {
		explain_command(run, err);
	}
	return out->model ? EXIT_DONE : EXIT_FAILED;
}

static int find_in_checkpoint(struct trained *out, const char *dir, struct error *err)
{
	SCOPED(manifest_release) struct manifest manifest = { 0 };

	if (manifest_read(&manifest, dir, err) < 0) {
		error_prefix(err, "checkpoint '%s'", dir);
		return EXIT_FAILED;
	}
	out->model = path_join(dir, MODEL);
	find_run_of(out, dir);
	out->step = manifest.step;
	out->samples = manifest.samples;
	return EXIT_DONE;
}

static int refuse_recipe(const char *path, struct error *err)
{
	SCOPED(job_load_release) struct job_load load = { .trained = true, .alone = true };
	const struct job_flags none = { 0 };
	const char *name = job_load(&load, path, &none) == 0 ? load.job.params.name : NULL;

	error_set(err,
		  "'%s' is a recipe, not a trained model; pass the name of its run%s%s%s (see "
		  "`dstrain ps`)",
		  path, name ? ", such as '" : "", name ? name : "", name ? "'" : "");
	return EXIT_USAGE;
}

static int find_model(struct trained *out, const char *word, struct error *err)
{
	struct stat about;
	SCOPED_FREE char *dir = NULL;

	if (run_file_exists(word, "manifest.json"))
		return find_in_checkpoint(out, word, err);
	if (stat(word, &about) < 0 || S_ISDIR(about.st_mode))
		return find_in_run(out, word, err);
	dir = path_parent(word);
	out->model = xstrdup(word);
	find_run_of(out, dir);
	return EXIT_DONE;
}

int trained_find(struct trained *out, const char *word, const char *recipe, struct error *err)
{
	int status = find_model(out, word, err);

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

int trained_find_private(struct trained *out, const char *host, struct error *err)
{
	SCOPED_FREE char *dir = path_parent(out->model);
	SCOPED(manifest_release) struct manifest manifest = { 0 };
	const char *name;

	if (strcmp(path_base(out->model), MODEL) == 0 &&
	    manifest_parse(&manifest, dir, IGNORE_ERROR) == 0 && private_in(&manifest)) {
		name = private_select(&manifest, host, err);
		out->private_file = name ? path_join(dir, name) : NULL;
		return name ? EXIT_DONE : EXIT_USAGE;
	}
	if (!host)
		return EXIT_DONE;
	error_set(err, "--host: '%s' has no private layers (sync.only); omit --host", out->model);
	return EXIT_USAGE;
}

void trained_release(struct trained *trained)
{
	free(trained->model);
	free(trained->private_file);
	free(trained->recipe);
	free(trained->run);
	free(trained->data);
	json_free(trained->schema);
	*trained = (struct trained){ 0 };
}
