/* Maps a job's pretrained weights. A worker first replaces their paths with those of its copies. */
#include "runtime/job/job_base.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/checkpoint/pretrained.h"
#include "runtime/gpu/gpu.h"
#include "runtime/job/job.h"
#include "runtime/model/base.h"
#include "runtime/model/gpu_base.h"
#include "runtime/model/layer.h"
#include "runtime/model/stage.h"
#include "runtime/model/weights.h"

struct job_base {
	pthread_mutex_t lock;
	struct pretrained weights; /* guarded by `lock` until it is open, then constant */
};

struct job_base *job_base_new(void)
{
	struct job_base *base = xcalloc(1, sizeof(*base));

	pthread_mutex_init(&base->lock, NULL);
	return base;
}

/* Integers would be quantised weights without their scales. */
static int check_types(const struct safetensors *tensors, struct error *err)
{
	for (size_t i = 0; i < tensors->count; i++) {
		const char *type = safetensor_type(&tensors->entries[i]);

		if (strcmp(type, "F32") != 0 && strcmp(type, "BF16") != 0 &&
		    strcmp(type, "F16") != 0)
			return error_set(err,
					 "tensor '%s' has the unsupported dtype %s; expected F32, "
					 "BF16 or F16",
					 tensors->entries[i].name, type);
	}
	return 0;
}

/* Drops what some files store although it follows from the rest: RoPE's frequencies, and a head
 * that is tied to the embedding. */
static int drop_redundant(struct safetensors *file, bool tied, struct error *err)
{
	const struct safetensor *head = safetensors_find(file, "lm_head.weight");
	const struct safetensor *embedding = safetensors_find(file, "model.embed_tokens.weight");
	size_t kept = 0;

	tied = tied && head && embedding;
	if (tied && !safetensor_equal(head, embedding))
		return error_set(err, "'lm_head.weight' differs from the embedding; set "
				      "tie_word_embeddings to false in config.json");
	for (size_t i = 0; i < file->count; i++) {
		struct safetensor *tensor = &file->entries[i];

		if ((tied && tensor == head) || strstr(tensor->name, ".rotary_emb.inv_freq"))
			free(tensor->name);
		else
			file->entries[kept++] = *tensor;
	}
	file->count = kept;
	return 0;
}

/* Maps the files and gives their tensors the model's names and layouts. */
static int open_weights(struct pretrained *weights, const struct job *job,
			const struct tensor *tensors, size_t count, struct error *err)
{
	const struct opt_texts *paths = &job->model_params.pretrained_weights;
	const struct preset *preset = PART_AS(&job->model, struct preset);
	struct safetensors *file = &weights->tensors;

	if (pretrained_open(weights, paths->values, paths->count, err) < 0 ||
	    (preset->adapt && preset->adapt(file, err) < 0) ||
	    drop_redundant(file, !weights_has_tensor(tensors, count, "lm_head.weight"), err) < 0 ||
	    check_types(file, err) < 0 || weights_check(tensors, count, file, err) < 0) {
		pretrained_release(weights);
		return -1;
	}
	pretrained_evict(weights);
	return 0;
}

static int attach(struct model *model, const struct job *job, const struct model_env *env,
		  struct error *err)
{
	struct job_base *base = job->base;
	const struct model *whole = model_whole(model);
	size_t count;
	const struct tensor *tensors =
		env->lora.rank ? base_tensors(whole, &count) : model_tensors(whole, &count);
	int status;

	pthread_mutex_lock(&base->lock);
	status = base->weights.files ? 0 : open_weights(&base->weights, job, tensors, count, err);
	pthread_mutex_unlock(&base->lock);
	if (status < 0 || env->plan_only || !env->lora.rank)
		return status;
	if (base_attach(model, &base->weights.tensors, err) < 0)
		return -1;
	if (job->model_params.base == MODEL_BASE_INT8 &&
	    base_quantise(model, &base->weights, job->model_params.pretrained_weights.values, err) <
		    0)
		return -1;
	status = env->gpu ? gpu_base_upload(model, GPU_PANEL_BYTES, err) : 0;
	if (env->gpu || env->part.members > 1) /* both have made copies */
		pretrained_evict(&base->weights);
	return status;
}

/* Occupies the base's share of the GPU while the model is planned, so that gpu_model_fits counts
 * it. */
static int reserve_base(void **out, const struct job *job, const struct model_env *env,
			struct error *err)
{
	struct model_env sizes = *env;
	struct model *planned;
	size_t bytes;

	sizes.plan_only = true;
	sizes.gpu = NULL;
	if (job_base_model_new(&planned, job, &sizes, err) < 0)
		return -1;
	bytes = gpu_base_bytes(planned, &job->base->weights.tensors,
			       job->model_params.base == MODEL_BASE_INT8);
	model_free(planned);
	if (gpu_alloc(env->gpu, out, bytes, err) < 0)
		return error_prefix(err, "cannot store the frozen weights");
	return 0;
}

int job_base_model_new(struct model **out, const struct job *job, const struct model_env *env,
		       struct error *err)
{
	struct model *model;
	void *reserved = NULL;
	int status;

	if (env->gpu && env->lora.rank && reserve_base(&reserved, job, env, err) < 0)
		return -1;
	status = model_new(&model, &job->model, env, err);
	gpu_free(env->gpu, reserved);
	if (status < 0)
		return -1;
	if (attach(model, job, env, err) < 0) {
		model_free(model);
		return error_prefix(err, "'%s'", job->model_params.pretrained);
	}
	*out = model;
	return 0;
}

int job_base_init(float *weight, const struct job *job, const struct model *model,
		  struct error *err)
{
	int status = 0;

	if (job->model_params.lora_rank) {
		model_init(model, weight);
		base_init_tokens(weight, model, &job->base->weights.tensors);
	} else {
		status = weights_copy(weight, model, &job->base->weights.tensors, err);
	}
	pretrained_evict(&job->base->weights);
	return status;
}

bool job_base_has_twin(const struct job *job, const struct model *model, size_t token)
{
	bool found = base_has_twin(model, &job->base->weights.tensors, token);

	pretrained_evict(&job->base->weights);
	return found;
}

double job_base_bytes(const struct job *job, const struct model *model)
{
	size_t count;
	const struct tensor *tensors = base_tensors(model, &count);
	double bytes = 0;

	for (size_t i = 0; i < count; i++) {
		const struct safetensor *stored =
			safetensors_find(&job->base->weights.tensors, tensors[i].name);
		double each = strcmp(safetensor_type(stored), "F32") == 0 ? 4 : 2;

		if (job->model_params.base == MODEL_BASE_INT8 && stored->rank == 2)
			each = base_int8_size();
		bytes += each * (double)tensors[i].count;
	}
	return bytes;
}

void job_base_free(struct job_base *base)
{
	if (!base)
		return;
	pretrained_release(&base->weights);
	pthread_mutex_destroy(&base->lock);
	free(base);
}
