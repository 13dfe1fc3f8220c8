/*
 * Shared and private layers: Arivazhagan et al., "Federated learning with personalization layers",
 * 2019. This backend wraps another, and presents its shared tensors as a smaller model with its own
 * contiguous weights, gradient and optimizer state. Strategies, compressors, means and elastic
 * hand-overs see only these arrays, so they cannot send a private value.
 *
 * The arrays are copies, which are kept up to date through `lend`, like those of a GPU.
 */
#include "runtime/train/personal.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/checkpoint/private.h"
#include "runtime/checkpoint/checkpoint_arrays.h"
#include "runtime/device/cpu.h"
#include "runtime/job/backend.h"
#include "runtime/job/job.h"
#include "runtime/job/job_private.h"

enum { WEIGHTS, SLOTS, COPIES };

struct personal {
	struct backend backend;
	struct model *own; /* the private tensors, with their offsets in the whole model */
	float *velocity;   /* their momentum, if the optimizer does not hold it; otherwise NULL */
	char *file;	   /* their name in a checkpoint */
	bool unrestored;   /* the run continues, and they have yet to be restored */
	struct backend_env env;
	size_t *origin; /* offset of each shared tensor in the whole model */
	float *slot[OPTIM_SLOTS];
	size_t slot_count;
	bool stale[COPIES];   /* the whole model has changes that the copy lacks */
	bool changed[COPIES]; /* the copy has changes that the whole model lacks */
	float *scratch;	      /* whole weights to evaluate */
	double part;	      /* this rank's fraction of the batch */
	model_ready *ready;   /* of the running backward pass */
	void *ready_arg;
};

static struct personal *personal_of(struct backend *backend)
{
	return (struct personal *)(void *)backend;
}

static void gather(const struct personal *personal, float *shared, const float *whole)
{
	size_t count;
	const struct tensor *tensors = model_tensors(personal->backend.model, &count);

	for (size_t i = 0; i < count; i++)
		memcpy(shared + tensors[i].offset, whole + personal->origin[i],
		       tensors[i].count * sizeof(float));
}

static void scatter(const struct personal *personal, float *whole, const float *shared)
{
	size_t count;
	const struct tensor *tensors = model_tensors(personal->backend.model, &count);

	for (size_t i = 0; i < count; i++)
		memcpy(whole + personal->origin[i], shared + tensors[i].offset,
		       tensors[i].count * sizeof(float));
}

static int personal_lend(struct backend *backend, const struct sync_range *range, struct error *err)
{
	struct personal *personal = personal_of(backend);
	struct backend *whole = backend->wrapped;
	struct sync_range all = { .count = model_count(whole->model), .slots = range->slots };

	if (backend_lend(whole, &all, err) < 0)
		return -1;
	if (personal->stale[WEIGHTS]) {
		gather(personal, backend->weight, whole->weight);
		personal->stale[WEIGHTS] = false;
	}
	if (personal->stale[SLOTS] && range->slots) {
		for (size_t i = 0; i < personal->slot_count; i++)
			gather(personal, personal->slot[i], backend_slot(whole, i));
		personal->stale[SLOTS] = false;
	}
	if (range->writes) {
		personal->changed[WEIGHTS] = true;
		personal->changed[SLOTS] |= range->slots;
	}
	return 0;
}

/* Passes the changes of the copies to the whole model. */
static int write_back(struct personal *personal, struct error *err)
{
	struct backend *whole = personal->backend.wrapped;
	struct sync_range all = { .count = model_count(whole->model),
				  .slots = personal->changed[SLOTS],
				  .writes = true };

	if (!personal->changed[WEIGHTS])
		return 0;
	if (backend_lend(whole, &all, err) < 0)
		return -1;
	scatter(personal, whole->weight, personal->backend.weight);
	for (size_t i = 0; i < personal->slot_count && all.slots; i++)
		scatter(personal, backend_slot(whole, i), personal->slot[i]);
	personal->changed[WEIGHTS] = personal->changed[SLOTS] = false;
	return 0;
}

static int personal_join(struct backend *backend, const struct backend_peers *peers,
			 const struct group **summing, struct error *err)
{
	struct backend *whole = backend->wrapped;
	struct backend_peers isolated = *peers;
	int status;

	isolated.isolated = true;
	status = whole->ops->join(whole, &isolated, summing, err);
	backend->compares = whole->compares;
	free(backend->report.device);
	backend->report.device = xstrdup(whole->report.device);
	return status;
}

static int personal_start(struct backend *backend, struct sync *sync, struct error *err)
{
	struct personal *personal = personal_of(backend);
	struct backend *whole = backend->wrapped;

	if (personal->unrestored && personal->env.warn)
		personal->env.warn(personal->env.warn_arg,
				   "this rank has no saved private layers (sync.only), so they "
				   "start from random weights");
	personal->unrestored = false;
	personal->changed[WEIGHTS] = personal->changed[SLOTS] = true; /* restored or broadcast */
	return write_back(personal, err) < 0 ? -1 : whole->ops->start(whole, sync, err);
}

static void personal_share(struct backend *backend, size_t first, size_t count)
{
	struct backend *whole = backend->wrapped;

	whole->ops->share(whole, first, count);
}

static int personal_load(struct backend *backend, size_t step, double *part, struct error *err)
{
	struct personal *personal = personal_of(backend);
	struct backend *whole = backend->wrapped;

	if (write_back(personal, err) < 0 || whole->ops->load(whole, step, part, err) < 0)
		return -1;
	personal->part = *part;
	return 0;
}

/* Passes on the shared tensors within a range of the whole gradient. */
static void personal_ready(void *arg, size_t offset, size_t count)
{
	const struct personal *personal = arg;
	size_t tensor_count, first = 0, floats = 0;
	const struct tensor *tensors = model_tensors(personal->backend.model, &tensor_count);

	for (size_t i = tensor_count; i-- > 0 && personal->origin[i] >= offset;) {
		if (personal->origin[i] >= offset + count)
			continue;
		first = tensors[i].offset;
		floats += tensors[i].count;
		memcpy(personal->backend.grad + first,
		       personal->backend.wrapped->grad + personal->origin[i],
		       tensors[i].count * sizeof(float));
	}
	if (floats)
		personal->ready(personal->ready_arg, first, floats);
}

static int personal_gradients(struct backend *backend, model_ready *ready, void *arg,
			      struct backend_step *out, struct error *err)
{
	struct personal *personal = personal_of(backend);
	struct backend *whole = backend->wrapped;

	personal->ready = ready;
	personal->ready_arg = arg;
	return whole->ops->gradients(whole, personal_ready, personal, out, err);
}

/* Multiplies the gradient of a model's tensors by `scale`, then clips it as the optimizer does.
 * Returns its norm before clipping. */
static double scale_and_clip(const struct model *model, float *grad, float scale, double most)
{
	size_t count;
	const struct tensor *tensors = model_tensors(model, &count);
	double squares = 0, factor;

	for (size_t i = 0; i < count; i++) {
		if (scale != 1)
			cpu_scale(grad + tensors[i].offset, scale, tensors[i].count);
		if (tensors[i].rate == 0)
			squares += cpu_sum_squares(grad + tensors[i].offset, tensors[i].count);
	}
	factor = most / (sqrt(squares) + 1e-6);
	for (size_t i = 0; i < count && most > 0 && factor < 1; i++)
		if (tensors[i].rate == 0)
			cpu_scale(grad + tensors[i].offset, (float)factor, tensors[i].count);
	return sqrt(squares);
}

/* Applies the momentum that error feedback has taken over from the optimizer; see
 * runtime/exchange/residual.h. */
static void add_momentum(const struct personal *personal)
{
	const struct exchange_params *params = &personal->env.job->exchange_params;
	bool mean = exchange_feedback(params, &personal->env.job->compressor) == FEEDBACK_MOMENTUM;
	size_t count;
	const struct tensor *tensors = model_tensors(personal->own, &count);

	for (const struct tensor *tensor = tensors; tensor < tensors + count; tensor++) {
		float *grad = personal->backend.wrapped->grad + tensor->offset;
		float *velocity = personal->velocity + tensor->offset;

		if (tensor->rate != 0)
			continue;
		cpu_scale(velocity, (float)params->momentum, tensor->count);
		cpu_axpy(velocity, (float)(1 - (mean ? params->momentum : params->dampening)), grad,
			 tensor->count);
		if (params->nesterov && !mean)
			cpu_axpy(grad, (float)params->momentum, velocity, tensor->count);
		else
			memcpy(grad, velocity, tensor->count * sizeof(*grad));
	}
}

/*
 * The private gradient is that of the mean loss over this rank's samples. The two parts are clipped
 * separately: a common factor would depend on private values, and replicas would drift apart.
 */
static int personal_update(struct backend *backend, size_t done, struct backend_step *out,
			   struct error *err)
{
	struct personal *personal = personal_of(backend);
	struct backend *whole = backend->wrapped;
	const struct job *job = personal->env.job;
	double shared = scale_and_clip(backend->model, backend->grad, 1, job->params.clip);
	double own = scale_and_clip(personal->own, whole->grad,
				    personal->part > 0 ? (float)(1 / personal->part) : 0,
				    fmax(job->params.clip, job->exchange_params.clip));

	if (personal->velocity)
		add_momentum(personal);
	scatter(personal, whole->grad, backend->grad);
	if (whole->ops->update(whole, done, out, err) < 0)
		return -1;
	out->norm = sqrt(shared * shared + own * own);
	personal->stale[WEIGHTS] = personal->stale[SLOTS] = true;
	/* On a CPU, another thread may read the state during the next pass; see recovery.h. */
	return whole->report.device[0] ? 0 : backend_fetch(backend, err);
}

static double personal_rate(const struct backend *backend, size_t step)
{
	const struct backend *whole = backend->wrapped;

	return whole->ops->rate(whole, step);
}

/* Returns the private weights combined with `shared`, or NULL if the GPU has failed. */
static const float *combine(struct personal *personal, const float *shared, struct error *err)
{
	const struct backend *whole = personal->backend.wrapped;

	if (personal_lend(&personal->backend, &(struct sync_range){ 0 }, err) < 0)
		return NULL;
	memcpy(personal->scratch, whole->weight, model_count(whole->model) * sizeof(float));
	scatter(personal, personal->scratch, shared);
	return personal->scratch;
}

static double personal_loss(struct backend *backend, size_t step, const float *weight)
{
	struct backend *whole = backend->wrapped;
	struct error err;
	const float *combined = combine(personal_of(backend), weight, &err);

	return combined ? whole->ops->loss(whole, step, combined) : NAN;
}

static int personal_evaluate(struct backend *backend, const float *weight,
			     struct backend_test *test, struct error *err)
{
	struct backend *whole = backend->wrapped;
	const float *combined = combine(personal_of(backend), weight, err);

	return combined ? whole->ops->evaluate(whole, combined, test, err) : -1;
}

static float *personal_slot(const struct backend *backend, size_t i, const char **name)
{
	const struct personal *personal = (const struct personal *)(const void *)backend;
	const struct backend *whole = personal->backend.wrapped;

	return whole->ops->slot(whole, i, name) ? personal->slot[i] : NULL;
}

static void personal_list(struct backend *backend, bool restoring, struct checkpoint_local *out)
{
	struct personal *personal = personal_of(backend);

	out->file = personal->file;
	out->slot = personal->env.index_here;
	checkpoint_arrays_add(&out->arrays, "", personal->own, backend->wrapped->weight);
	checkpoint_arrays_slots(&out->arrays, backend->wrapped, personal->own);
	if (personal->velocity)
		checkpoint_arrays_add(&out->arrays, "feedback.", personal->own, personal->velocity);
	if (restoring)
		personal->unrestored = false;
}

static void personal_free(struct backend *backend)
{
	struct personal *personal = personal_of(backend);

	backend_free(backend->wrapped);
	model_free(personal->own);
	free(personal->velocity);
	free(personal->file);
	model_free(backend->model);
	free(backend->weight);
	free(backend->grad);
	for (size_t i = 0; i < personal->slot_count; i++)
		free(personal->slot[i]);
	free(personal->origin);
	free(personal->scratch);
	free(personal);
}

static const struct backend_ops personal_ops = {
	.join = personal_join,
	.start = personal_start,
	.share = personal_share,
	.load = personal_load,
	.gradients = personal_gradients,
	.update = personal_update,
	.rate = personal_rate,
	.loss = personal_loss,
	.evaluate = personal_evaluate,
	.lend = personal_lend,
	.slot = personal_slot,
	.list_local = personal_list,
	.free = personal_free,
};

static void divide_model(struct personal *personal)
{
	const struct model *whole = personal->backend.wrapped->model;
	size_t count, shared = 0;
	const struct tensor *tensors = model_tensors(whole, &count);

	personal->backend.model = job_outline_tensors(personal->env.job, whole, true);
	personal->own = job_outline_tensors(personal->env.job, whole, false);
	personal->origin = xcalloc(count, sizeof(*personal->origin));
	for (size_t i = 0; i < count; i++)
		if (job_shares(personal->env.job, tensors[i].name))
			personal->origin[shared++] = tensors[i].offset;
}

static bool feedback_has_momentum(const struct job *job)
{
	enum feedback kind = exchange_feedback(&job->exchange_params, &job->compressor);

	return job_compresses(job) && job_strategy(job)->replicated &&
	       (kind == FEEDBACK_MOMENTUM || kind == FEEDBACK_MOMENTUM_CORRECTED);
}

struct backend *personal_wrap(struct backend *whole, const struct backend_env *env)
{
	struct personal *personal;
	struct backend *backend;
	size_t bytes, whole_bytes;

	if (!job_selects_tensors(env->job) || !job_has_private(env->job, whole->model))
		return whole;
	personal = xcalloc(1, sizeof(*personal));
	personal->file = private_file(env->host, env->index_here);
	personal->unrestored = env->resumes;
	personal->env = *env;
	backend = &personal->backend;
	*backend = *whole;
	backend->ops = &personal_ops;
	backend->wrapped = whole;
	backend->report.device = xstrdup(whole->report.device);
	whole->report.notes = NULL;
	divide_model(personal);
	bytes = model_count(backend->model) * sizeof(float);
	whole_bytes = model_count(whole->model) * sizeof(float);
	backend->weight = xaligned(bytes);
	backend->grad = xaligned(bytes);
	gather(personal, backend->weight, whole->weight);
	personal->slot_count = backend_slots(whole);
	for (size_t i = 0; i < personal->slot_count; i++)
		personal->slot[i] = xaligned(bytes);
	backend->velocity = whole->velocity ? personal->slot[0] : NULL;
	personal->scratch = xaligned(whole_bytes);
	if (feedback_has_momentum(env->job))
		personal->velocity = xaligned(whole_bytes);
	return backend;
}
