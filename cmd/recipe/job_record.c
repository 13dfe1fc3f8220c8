/* Relates a loaded recipe to a run's record of its inputs. */
#include "cmd/recipe/job_record.h"

#include <string.h>

#include "cmd/recipe/loaded_job.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/config/recipe.h"
#include "lib/rundir/inputs.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/dataset_load.h"
#include "runtime/data/npy.h"
#include "runtime/data/schema/stored.h"
#include "runtime/infer/origin.h"
#include "runtime/infer/predict.h"
#include "runtime/job/job_inputs.h"

/* Returns the settings that select the held-out samples, or NULL if there are none. */
static char *describe_holdout(const struct settings *resolved)
{
	static const char *const keys[] = { "seed", "data.group", "data.header" };
	double share = recipe_real(resolved, "data.test_share", 0);
	struct buf text = { 0 };

	if (share == 0)
		return NULL;
	buf_addf(&text, "data.test_share=%.15g", share);
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++) {
		const char *value = recipe_value(resolved, keys[i], "");

		if (value[0])
			buf_addf(&text, " %s=%s", keys[i], value);
	}
	if (recipe_is(resolved, "data.missing", "drop"))
		buf_addf(&text, " data.missing=drop");
	return buf_take(&text);
}

/* With data.where: hosts, only data that is passed to a trained model is on this machine. */
static bool is_here(const struct job_load *load, const char *key)
{
	return !job_data_on_hosts(&load->job) || strncmp(key, "data.", strlen("data.")) != 0 ||
	       (load->alone && job_record_is_set(load, key));
}

static void name_array(struct input_file *file, const struct part *format)
{
	if (strcmp(file->key, "data.train.x") == 0)
		file->array = npy_array_name(format, DATA_TRAIN, file->path);
	else if (strcmp(file->key, "data.test.x") == 0)
		file->array = npy_array_name(format, DATA_TEST, file->path);
}

int job_record_collect(struct inputs *out, struct job_load *load, struct error *err)
{
	size_t count;
	SCOPED_FREE struct job_input *files = job_inputs_list(&load->job, &count);

	for (size_t i = 0; i < count; i++)
		if (is_here(load, files[i].key) && (!load->alone || file_exists(files[i].path)))
			inputs_add(out, files[i].key, files[i].path);
	for (size_t i = 0; i < out->count; i++)
		name_array(&out->files[i], &load->job.data);
	out->holdout = describe_holdout(&load->resolved);
	return inputs_hash(out, err);
}

int job_record_metadata(struct inputs *out, const struct job_load *load, struct error *err)
{
	SCOPED(opt_texts_release) struct opt_texts paths = { 0 };
	SCOPED(inputs_release) struct inputs files = { 0 };

	origin_metadata(&load->job, &paths);
	for (size_t i = 0; i < paths.count; i++)
		inputs_add(&files, INPUTS_METADATA, paths.values[i]);
	if (inputs_hash(&files, err) < 0)
		return -1;
	for (size_t i = 0; i < files.count; i++)
		inputs_append(out, &files.files[i]);
	return 0;
}

void job_record_warn_metadata(const struct inputs *before, const struct job_load *load)
{
	SCOPED(inputs_release) struct inputs now = { 0 };
	struct error change;

	if (!before || !inputs_have(before, INPUTS_METADATA, NULL))
		return;
	if (job_record_metadata(&now, load, &change) < 0)
		log_warn("%s", change.text);
	else if (inputs_differ(before, &now, INPUTS_METADATA, &change))
		log_warn("%s since the run started; restore the original, or samples, exports and "
			 "new data may not match what the model was trained with",
			 change.text);
}

bool job_record_is_set(const struct job_load *load, const char *key)
{
	for (size_t i = 0; i < load->given.count; i++) {
		const struct setting *setting = &load->given.entries[i];

		if (dotted_starts_with(setting->key, key) && setting->place.file &&
		    strncmp(setting->place.file, "--", 2) == 0)
			return true;
	}
	return false;
}

bool job_record_unrequested(const struct job_load *load, const struct inputs *before,
			    const struct inputs *now, const char *key, struct error *change)
{
	if (!job_record_is_set(load, key))
		return inputs_differ(before, now, key, change);
	return inputs_edited(before, now, key, change);
}

const char *job_record_encoding_option(const struct job_load *load)
{
	static const char *const keys[] = {
		"data.format",	      "data.label",
		"data.categorical",   "data.text",
		"data.omit",	      "data.task",
		"data.classes",	      "data.standardise",
		"data.scale",	      "data.shift",
		"data.features",      "data.vocabulary",
		"data.unit",	      "data.id",
		"data.ngrams",	      "data.normalise",
		"data.min_frequency", "data.zero_constant",
	};

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		if (job_record_is_set(load, keys[i]))
			return keys[i];
	return NULL;
}

int job_record_schema(struct json **out, const struct job_load *load, const char *model,
		      struct error *err)
{
	*out = NULL;
	if (stored_of(&load->job.data) && predict_schema(out, model, err) < 0)
		return -1;
	if (*out && !stored_fits(&load->job.data, *out))
		json_free(TAKE(*out));
	return 0;
}

bool job_record_count_differs(const struct job_load *load, const struct inputs *now,
			      uint64_t samples, struct error *change)
{
	struct dataset data;
	size_t count;

	if (samples == 0 || !stored_of(&load->job.data))
		return false;
	if (dataset_describe(&load->job.data, load->job.params.seed, &data, change) < 0)
		return true;
	count = data.count;
	dataset_release(&data);
	if (count != samples)
		error_set(change, "'%s' (data.train) now has %zu training sample%s instead of %llu",
			  now->files[0].path, count, count == 1 ? "" : "s",
			  (unsigned long long)samples);
	return count != samples;
}
