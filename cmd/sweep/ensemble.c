/* Trained runs as members of an ensemble. */
#include "cmd/sweep/ensemble.h"

#include <errno.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/checkpoint/manifest.h"
#include "lib/config/recipe.h"
#include "lib/rundir/result.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/rundir.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "runtime/data/core/dataset_load.h"
#include "runtime/gpu/device.h"
#include "runtime/infer/evaluate.h"
#include "runtime/infer/frozen.h"
#include "runtime/infer/predict.h"
#include "runtime/job/job.h"
#include "runtime/job/job_model.h"
#include "runtime/job/job_parallel.h"
#include "runtime/job/job_read.h"
#include "runtime/model/weights.h"

#define MODEL "model.safetensors"
/* A fixed step, so that a repeated search replaces the checkpoint. */
#define CHECKPOINT RUNDIR_CHECKPOINTS "/step-1"

/* The recipe and the newest checkpoint of a run. Zeroed is valid. */
struct finished {
	struct job job;
	struct manifest manifest;
	char *model;
};

static int finished_read(struct finished *run, const char *dir, struct error *err)
{
	SCOPED_FREE char *recipe = path_join(dir, RUNDIR_RECIPE);
	SCOPED_FREE char *checkpoint = rundir_newest_checkpoint(dir, &run->manifest, err);
	SCOPED_BUF struct buf text = { 0 };

	if (!checkpoint || file_read(&text, recipe, SIZE_MAX / 2, err) < 0)
		return -1;
	run->model = path_join(checkpoint, MODEL);
	return job_parse(&run->job, buf_text(&text), err);
}

static void finished_release(struct finished *run)
{
	job_release(&run->job);
	manifest_release(&run->manifest);
	free(run->model);
}

/* Returns NULL if an output is not finite. */
static float *compute_outputs(const struct frozen *frozen, size_t most)
{
	const struct dataset *train = &frozen->train;
	struct batch batch = { .targets = xcalloc(most, sizeof(float)) };
	SCOPED_FREE uint32_t *index = xcalloc(most, sizeof(*index));
	SCOPED_FREE float *all = NULL;
	bool finite = true;

	if (train->sparse.start)
		batch.rows = xcalloc(most, sizeof(*batch.rows));
	else
		batch.x = xaligned(most * shape_count(&train->shape) * sizeof(float));
	for (size_t first = 0; first < train->count; first += most) {
		struct score score;
		const float *outputs;
		size_t width;

		batch.count = batch.total = numbers_min(train->count - first, most);
		for (size_t i = 0; i < batch.count; i++)
			index[i] = (uint32_t)(first + i);
		dataset_gather(train, index, &batch);
		model_forward(frozen->model, frozen->weight, &batch, &score);
		outputs = model_outputs(frozen->model, &width);
		if (!all)
			all = xcalloc(train->count * width, sizeof(*all));
		for (size_t i = 0; i < batch.count * width; i++) {
			all[first * width + i] = outputs[i];
			finite = finite && isfinite(outputs[i]);
		}
	}
	free(batch.x);
	free(batch.rows);
	free(batch.targets);
	return finite ? TAKE(all) : NULL;
}

static size_t depth_of(const struct model *model)
{
	size_t count, matrices = 0;
	const struct tensor *tensors = model_tensors(model, &count);

	for (size_t i = 0; i < count; i++)
		matrices += tensors[i].shape.rank > 1;
	return matrices ? matrices - 1 : 0;
}

int member_load(struct member *member, const char *dir, const struct dataset *train,
		struct error *err)
{
	struct frozen frozen = { .train = *train, .on_cpu = true, .copies = true };
	SCOPED(finished_release) struct finished run = { 0 };
	int status = finished_read(&run, dir, err);
	size_t batch = job_part_batch(&run.job, run.job.params.batch);

	member->dir = xstrdup(dir);
	if (status == 0)
		status = frozen_build(&frozen, &run.job, batch, run.model, err);
	if (status == 0) {
		member->outputs = compute_outputs(&frozen, batch);
		member->parameters = model_count(frozen.model);
		member->depth = depth_of(frozen.model);
		member->weight = TAKE(frozen.weight);
	}
	frozen.train = (struct dataset){ 0 }; /* borrowed */
	frozen_release(&frozen);
	return status;
}

void member_release(struct member *member)
{
	free(member->dir);
	free(member->weight);
	free(member->outputs);
	*member = (struct member){ 0 };
}

/* Copies the model of member i to model.members.I. The first member also supplies the other keys.
 */
static int add_member(struct settings *to, const char *dir, size_t i, struct error *err)
{
	SCOPED_FREE char *path = path_join(dir, RUNDIR_RECIPE);
	SCOPED(problems_release) struct problems ignored = { 0 };
	SCOPED(settings_release) struct settings own = { 0 };
	int status = recipe_load(&own, path, &ignored, err);

	for (const struct job_section *s = job_sections; s->prefix; s++)
		for (const struct opt *row = s->options; s->registry == &models && row->key;
		     row++) {
			SCOPED_FREE char *key =
				xasprintf("model.%.*s", (int)strcspn(row->key, "."), row->key);

			settings_remove(&own, key);
		}
	for (size_t k = 0; k < own.count; k++) {
		const struct setting *entry = &own.entries[k];
		bool inside = strncmp(entry->key, "model.", strlen("model.")) == 0;
		SCOPED_FREE char *key =
			inside ? xasprintf("model.members.%zu%s", i, strchr(entry->key, '.'))
			       : xstrdup(entry->key);

		if (inside || i == 0)
			settings_copy(to, key, entry);
	}
	return status;
}

static int print_recipe(struct buf *out, const struct member *members, size_t count,
			struct error *err)
{
	SCOPED(settings_release) struct settings recipe = { 0 };

	for (size_t i = 0; i < count; i++)
		if (add_member(&recipe, members[i].dir, i, err) < 0)
			return -1;
	settings_print(&recipe, out);
	return 0;
}

/* The tensors of each member are followed by its mixture matrix, a multiple of the identity. */
static float *join_weights(const struct model *model, const struct member *members,
			   const double *weights, size_t count)
{
	size_t tensor_count;
	const struct tensor *tensors = model_tensors(model, &tensor_count);
	size_t width = tensors[tensor_count - 1].shape.dim[0];
	float *all = xcalloc(model_count(model), sizeof(*all)), *at = all;

	for (size_t j = 0; j < count; j++) {
		memcpy(at, members[j].weight, members[j].parameters * sizeof(*at));
		at += members[j].parameters;
		for (size_t c = 0; c < width; c++)
			at[c * width + c] = (float)weights[j];
		at += width * width;
	}
	return all;
}

/* Builds the model of `job`, without activations. */
static struct model *plan_model(const struct job *job, struct error *err)
{
	SCOPED(dataset_release) struct dataset data = { 0 };
	struct model *model = NULL;

	if (dataset_describe(&job->data, job->params.seed, &data, err) == 0) {
		struct model_env env = job_model_env(job, &data);

		env.max_batch = 1;
		env.plan_only = true;
		job_model_new(&model, job, &env, err);
	}
	return model;
}

static int move_file(const char *from, const char *to, struct error *err)
{
	if (rename(from, to) < 0)
		return error_set(err, "cannot rename '%s': %s", from, strerror(errno));
	return 0;
}

/* Renames the ensemble of an earlier search, unless its model equals the file `model`. */
static int keep_earlier(const char *dir, const char *model, struct error *err)
{
	SCOPED_FREE char *earlier = path_join(dir, CHECKPOINT "/" MODEL);
	SCOPED_FREE char *name = NULL;
	char digests[2][DIGEST_HEX];

	if (digest_file(digests[0], earlier, err) < 0)
		return 0;
	if (digest_file(digests[1], model, err) < 0)
		return -1;
	if (strcmp(digests[0], digests[1]) == 0)
		return 0;
	for (size_t n = 1; !name || file_exists(name); n++) {
		free(name);
		name = xasprintf("%s-%zu", dir, n);
	}
	if (move_file(dir, name, err) < 0)
		return -1;
	log_info("the previous ensemble is now %s", name);
	return 0;
}

static int write_checkpoint(const char *dir, const struct model *model, const float *weight,
			    const struct finished *first, const struct buf *recipe,
			    struct error *err)
{
	SCOPED_FREE char *checkpoint = path_join(dir, CHECKPOINT);
	SCOPED_FREE char *path = path_join(checkpoint, MODEL);
	SCOPED(manifest_release)
	struct manifest manifest = { .step = 1,
				     .steps_per_epoch = first->manifest.steps_per_epoch,
				     .samples = first->manifest.samples,
				     .seed = first->manifest.seed,
				     .world = 1 };
	SCOPED_FREE char *fresh = xasprintf("%s.safetensors", dir);
	SCOPED_JSON struct json *schema = NULL;
	int status = -1;

	digest_bytes(manifest.recipe_digest, recipe->data, recipe->length);
	if (predict_schema(&schema, first->model, err) == 0 &&
	    weights_write_file(weight, model, schema, fresh, err) == 0 &&
	    keep_earlier(dir, fresh, err) == 0 && dir_make(checkpoint, err) == 0 &&
	    move_file(fresh, path, err) == 0 &&
	    manifest_add(&manifest, checkpoint, MODEL, err) == 0)
		status = manifest_write(&manifest, checkpoint, err);
	remove(fresh);
	return status;
}

/* With the record of the inputs, `eval` notices changed data. */
static int write_records(const char *dir, const char *first, const struct buf *recipe,
			 struct error *err)
{
	SCOPED_FREE char *from = path_join(first, RUNDIR_INPUTS);
	SCOPED_FREE char *to = path_join(dir, RUNDIR_INPUTS);
	SCOPED_FREE char *path = path_join(dir, RUNDIR_RECIPE);
	SCOPED_BUF struct buf inputs = { 0 };

	if (file_write(path, recipe->data, recipe->length, err) < 0)
		return -1;
	if (!file_exists(from))
		return 0;
	if (file_read(&inputs, from, SIZE_MAX / 2, err) < 0)
		return -1;
	return file_write(to, inputs.data, inputs.length, err);
}

int ensemble_write(const char *dir, const struct member *members, const double *weights,
		   size_t count, struct error *err)
{
	SCOPED(finished_release) struct finished first = { 0 };
	SCOPED_BUF struct buf recipe = { 0 };
	SCOPED(job_release) struct job job = { 0 };
	struct model *model = NULL;
	int status = -1;

	if (finished_read(&first, members[0].dir, err) == 0 &&
	    print_recipe(&recipe, members, count, err) == 0 &&
	    job_parse(&job, buf_text(&recipe), err) == 0)
		model = plan_model(&job, err);
	if (model) {
		SCOPED_FREE float *weight = join_weights(model, members, weights, count);

		status = write_checkpoint(dir, model, weight, &first, &recipe, err);
	}
	if (status == 0)
		status = write_records(dir, members[0].dir, &recipe, err);
	model_free(model);
	return status;
}

/* Without a result, other commands would report the run as killed. */
static int write_result(const char *dir, const struct json *scores, struct error *err)
{
	SCOPED_JSON struct json *result = json_object_new();

	json_add_text(result, "kind", "result");
	json_add_text(result, "result", "done");
	json_add_text(result, "state", "done");
	json_add_count(result, "exit_status", 0);
	json_add_text(result, "run_dir", dir);
	if (json_get(scores, "loss"))
		json_add(result, "model", result_model(scores, false));
	return run_file_write_json(dir, RUNDIR_RESULT, result, err);
}

int ensemble_evaluate(struct json *to, const char *dir, struct error *err)
{
	SCOPED(evaluation_release) struct evaluation evaluation = { 0 };
	SCOPED(finished_release) struct finished run = { 0 };
	struct dataset test = { 0 };
	int status = finished_read(&run, dir, err);
	size_t samples;

	if (status == 0)
		status = dataset_load(&run.job.data, run.job.params.seed, NULL, &test, err);
	samples = test.count;
	dataset_release(&test);
	part_release(&run.job.device);
	run.job.device = part_default(&devices, "cpu");
	if (status == 0 && samples)
		status = evaluate_builtin(&evaluation, &run.job, run.model, err);
	if (status == 0 && samples)
		evaluation_add_json(to, &evaluation, false);
	if (status == 0)
		status = write_result(dir, to, err);
	return status;
}
