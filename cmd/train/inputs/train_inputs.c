/* The inputs of a training run: recorded at its start, and compared when it is resumed. */
#include "cmd/train/inputs/train_inputs.h"

#include <math.h>
#include <string.h>

#include "cmd/cli/train_flags.h"
#include "cmd/recipe/job_load.h"
#include "cmd/recipe/job_record.h"
#include "cmd/train/inputs/inputs_env.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/base/shell.h"
#include "lib/checkpoint/manifest.h"
#include "lib/elastic/orphans.h"
#include "lib/orchestrator/stores.h"
#include "lib/protocol/control.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/dataset_load.h"
#include "runtime/data/schema/stored.h"

#define SMALL_BYTES 4e6

static int refuse_change(const struct inputs_env *env, const struct error *change,
			 struct error *err)
{
	return error_set(err,
			 "the run's inputs have changed since it was trained: %s; restore them, or "
			 "accept the changes with `dstrain resume %s --allow-changes`",
			 change->text, shell_path(env->run_dir).text);
}

static bool has_unrequested_change(const struct inputs_env *env, const struct inputs *before,
				   struct error *change)
{
	const struct inputs *now = env->inputs;
	const char *compared = "";

	for (size_t i = 0; i < now->count + before->count; i++) {
		const char *key =
			i < now->count ? now->files[i].key : before->files[i - now->count].key;

		if (strcmp(key, compared) != 0 && strcmp(key, INPUTS_SNAPSHOT) != 0 &&
		    job_record_unrequested(env->load, before, now, key, change))
			return true;
		compared = key;
	}
	return inputs_holdout_differs(before, now, change);
}

/* The best score and the early-stopping count are only valid for the test data that gave them. */
static void reset_best(struct resumption *past)
{
	if (past->restore->best.step)
		log_info("the test data has changed; resetting the best score and the "
			 "early-stopping counter");
	past->restore->best = (struct best){ 0 };
}

static int compare_record(struct resumption *past, const struct inputs_env *env,
			  const struct inputs *before, struct error *err)
{
	struct inputs *now = env->inputs;
	struct error change;

	for (size_t i = 0; i < before->count; i++) /* a resumed run no longer reads these */
		if (strcmp(before->files[i].key, "model.init_from") == 0 ||
		    strcmp(before->files[i].key, INPUTS_METADATA) == 0)
			inputs_append(now, &before->files[i]);
	if (inputs_differ(before, now, "model.pretrained_weights", &change))
		return error_set(
			err,
			"the pretrained model is not the one that the run was trained with: %s; "
			"restore it, or name its new folder with --set model.pretrained=FOLDER",
			change.text);
	if (!env->flags->allow_changes && has_unrequested_change(env, before, &change))
		return refuse_change(env, &change, err);
	if (inputs_differ(before, now, "", &change) || inputs_holdout_differs(before, now, &change))
		log_warn("%s; the new inputs apply after step %llu", change.text,
			 (unsigned long long)now->from_step);
	job_record_warn_metadata(before, env->load);
	if (inputs_test_differs(before, now))
		reset_best(past);
	return 0;
}

/* A run of an earlier release has no digests. If its data may have changed, an empty first version
 * stands for the unknown files. */
static int compare_without_record(struct resumption *past, const struct inputs_env *env,
				  struct error *err)
{
	const struct job_load *load = env->load;
	bool requested = env->flags->allow_changes || job_record_is_set(load, "data.train") ||
			 job_record_is_set(load, "data.test");
	struct error change;

	log_info("this run has no record of its input files, so earlier changes cannot be "
		 "detected; changes are tracked from step %llu",
		 (unsigned long long)env->inputs->from_step);
	if (requested && stored_of(&load->job.data)) {
		input_history_add(past->history, &(struct inputs){ 0 });
		reset_best(past);
	} else if (!job_record_is_set(load, "data") &&
		   job_record_count_differs(load, env->inputs, past->restore->samples, &change)) {
		return refuse_change(env, &change, err);
	}
	return 0;
}

/* Loads both parts as the workers will, so that a mismatch is refused before any worker starts. */
static int try_data(struct resumption *past, const struct inputs_env *env,
		    const struct json *schema, struct error *err)
{
	const struct job *job = &env->load->job;
	struct stored_schema *stored = stored_of(&job->data);
	SCOPED(dataset_release) struct dataset data = { 0 }, test = { 0 };
	int status;

	stored->schema = schema;
	status = dataset_load(&job->data, job->params.seed, &data, &test, err);
	if (status == 0)
		past->restore->samples = data.count; /* the length of an epoch */
	stored->schema = NULL;
	if (status < 0)
		error_prefix(
			err,
			"the new data is incompatible with the trained model; start a new run");
	return status;
}

static int send_schema(struct resumption *past, const struct inputs_env *env,
		       const struct json *schema, struct error *err)
{
	const char *option = job_record_encoding_option(env->load);
	SCOPED_BUF struct buf text = { 0 };

	if (option)
		return error_set(
			err,
			"%s cannot be set when resuming with changed data, because the model's "
			"original preprocessing is reused; start a new run with model.init_from",
			option);
	json_print(schema, 0, &text);
	if (text.length > CONTROL_LARGEST / 2)
		return error_set(err, "the model's vocabulary is too large to resume with changed "
				      "data; start a new run");
	env->files->schema = buf_take(&text);
	log_info("encoding the new data with the model's columns, classes, vocabulary and "
		 "normalisation");
	return try_data(past, env, schema, err);
}

static int keep_schema(struct resumption *past, const struct inputs_env *env, struct error *err)
{
	SCOPED_JSON struct json *schema = NULL;
	SCOPED_FREE char *model = NULL;

	if (!past->restore_dir)
		return error_set(
			err, "the data has changed, and the run has no checkpoint from which to "
			     "restore the original preprocessing; restore the original data");
	model = path_join(past->restore_dir, "model.safetensors");
	if (stores_finish(past->stores, BACKUP_KEEP, INFINITY, NULL, err) < 0 ||
	    job_record_schema(&schema, env->load, model, err) < 0)
		return -1;
	if (stored_is_complete(schema))
		return send_schema(past, env, schema, err);
	log_warn("the checkpoint does not store its classes, vocabulary or normalisation; "
		 "training will corrupt the model if the new data has different classes, "
		 "vocabulary or statistics");
	return 0;
}

int train_inputs_resume(struct resumption *past, const struct inputs_env *env, struct error *err)
{
	/* Waiting workers may have trained on a version that no checkpoint has. */
	uint64_t step = past->restore_dir && !orphans_may_wait(env->run_dir) ? past->restore->step
									     : UINT64_MAX;
	const struct inputs *before;

	if (input_history_read(past->history, env->run_dir, step, err) < 0)
		return -1;
	before = input_history_last(past->history);
	env->inputs->from_step = past->restore->step;
	if (!before && env->inputs->count == 0)
		return 0;
	if ((before ? compare_record(past, env, before, err)
		    : compare_without_record(past, env, err)) < 0)
		return -1;
	if (stored_of(&env->load->job.data) && !job_data_on_hosts(&env->load->job) &&
	    input_history_varies(past->history, env->inputs) && keep_schema(past, env, err) < 0)
		return -1;
	train_inputs_warn(past->history, env, false);
	return 0;
}

void train_inputs_warn(const struct input_history *history, const struct inputs_env *env,
		       bool failed)
{
	SCOPED(inputs_release) struct inputs now = { 0 };
	struct error why;

	if (!failed && input_history_overlaps(history, env->inputs, &why))
		log_warn("%s", why.text);
	if (failed && job_record_collect(&now, env->load, &why) == 0 &&
	    inputs_edited(env->inputs, &now, "data", &why))
		log_warn("%s since the run started", why.text);
}

bool train_inputs_are_small(const struct inputs *inputs)
{
	double bytes = 0;

	for (size_t i = 0; i < inputs->count; i++)
		bytes += (double)inputs->files[i].bytes;
	return bytes < SMALL_BYTES;
}
