/* Reads a script's description of its model and optimizer. */
#include "runtime/script/outline.h"

#include <math.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/compress/core/compress.h"
#include "runtime/job/backend.h"
#include "runtime/job/feedback.h"
#include "runtime/job/job.h"

/* ["fc1.weight", false, [256, 784]]: its name, whether it is a running statistic, its shape. */
static int take_tensor(struct tensor *out, const struct json *json, struct error *err)
{
	const char *name = json_text(json_at(json, 0));
	const struct json *shape = json_at(json, 2);

	*out = (struct tensor){ .count = 1, .rate = json_bool(json_at(json, 1), false) };
	if (!name || strlen(name) >= sizeof(out->name))
		return error_set(err, "parameter name is longer than %zu bytes: '%.64s...'",
				 sizeof(out->name) - 1, name ? name : "");
	memcpy(out->name, name, strlen(name));
	out->shape.rank = json_size(shape);
	if (out->shape.rank > SHAPE_DIMS)
		return error_set(err, "parameter '%s' has more than %d dimensions", name,
				 SHAPE_DIMS);
	for (size_t i = 0; i < out->shape.rank; i++) {
		out->shape.dim[i] = (size_t)json_count(json_at(shape, i), 0);
		out->count *= out->shape.dim[i];
	}
	return 0;
}

int outline_model(struct model **out, const struct json *json, struct error *err)
{
	const struct json *list = json_get(json, "tensors");
	size_t count = json_size(list), offset = 0;
	SCOPED_FREE struct tensor *tensors = xcalloc(count, sizeof(*tensors));

	for (size_t i = 0; i < count; i++) {
		if (take_tensor(&tensors[i], json_at(list, i), err) < 0)
			return -1;
		tensors[i].offset = offset;
		offset += tensors[i].count;
	}
	*out = model_outline(tensors, count);
	return 0;
}

/* Adds the warning that an adaptive optimizer causes. The orchestrator has given the others. */
static void advise_on_strategy(const struct job *job, unsigned world, struct buf *note)
{
	const struct sync_strategy *strategy = job_strategy(job);
	struct sync_conditions conditions = { .ranks = world, .momentum = true };
	SCOPED_BUF struct buf given = { 0 }, advice = { 0 };

	if (!strategy->planning.advise)
		return;
	strategy->planning.advise(job->sync.params, &conditions, &given);
	conditions.adaptive = true;
	strategy->planning.advise(job->sync.params, &conditions, &advice);
	if (advice.length && !given.length)
		buf_addf(note, "sync.strategy=%s: %s\n", strategy->entry.name, buf_text(&advice));
}

/* Returns the warnings that depend on the script's optimizer. */
static char *advise(const struct job *job, double lr, const struct optim_momentum *momentum,
		    bool adaptive, unsigned world)
{
	const struct compressor *scheme = PART_AS(&job->compressor, struct compressor);
	struct compress_conditions conditions = { .ranks = world,
						  .steps = (double)job->params.steps,
						  .momentum = momentum->keep,
						  .rate = lr / (1 - momentum->keep),
						  .adaptive = adaptive,
						  .of_script = true };
	struct buf advice = { 0 }, note = { 0 };

	if (adaptive && world > 1)
		advise_on_strategy(job, world, &note);
	if (world > 1)
		feedback_advise(job, &conditions, &advice);
	if (advice.length)
		buf_addf(&note, "compress.scheme=%s: %s\n", scheme->entry.name, buf_text(&advice));
	buf_release(&advice);
	return buf_take(&note);
}

int outline_optimizer(struct backend *backend, const struct json *json, const struct job *job,
		      unsigned world, bool *leaves, struct error *err)
{
	const struct json *given = json_get(json, "momentum");
	struct optim_momentum momentum = { .keep = json_get_real(given, "keep", 0),
					   .dampening = json_get_real(given, "dampening", 0),
					   .nesterov = json_get_bool(given, "nesterov", false) };
	bool adaptive = json_get_bool(json, "adaptive", false);
	bool sharded = json_get_text(json_get(json, "obstacles"), "weights");

	backend->plain_sgd = json_size(given) > 0;
	backend->hides_state = json_get_bool(json, "hides_state", false);
	backend->job = xmalloc(sizeof(*backend->job));
	*backend->job = *job;
	if (feedback_of_script(backend->job, &momentum, adaptive && !sharded, leaves, err) < 0)
		return -1;
	backend->report.notes =
		advise(backend->job, json_get_real(json, "lr", NAN), &momentum, adaptive, world);
	return 0;
}

int outline_read(struct backend *backend, const struct json *json, struct error *err)
{
	backend->report.samples = (size_t)json_get_count(json, "samples", 0);
	backend->report.test_samples = (size_t)json_get_count(json, "test", 0);
	backend->report.accuracy = json_get_bool(json, "accuracy", false);
	backend->report.labels = 1;
	backend->report.mean_loss = backend->report.label_variance =
		backend->report.majority.accuracy = NAN;
	backend->report.loss_scale = 1;
	backend->report.device = xstrdup(json_get_text_or(json, "device", ""));
	backend->report.software = xstrdup(json_get_text_or(json, "software", ""));
	return outline_model(&backend->model, json, err);
}
