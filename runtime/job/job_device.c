/* Builds a job's model on the device that train.device selects, after testing that device. */
#include "runtime/job/job_device.h"
#include "runtime/job/job_memory.h"

#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/config/words.h"
#include "lib/system/library.h"
#include "lib/system/stop.h"
#include "runtime/gpu/device.h"
#include "runtime/gpu/gpu_instances.h"
#include "runtime/gpu/gpu_probe.h"
#include "runtime/job/job.h"
#include "runtime/job/job_model.h"
#include "runtime/job/job_parallel.h"
#include "runtime/model/gpu_layer.h"

/* One attempt to use a GPU. */
struct attempt {
	const struct job *job;
	const struct job_device *rank;
	struct model_env *env;
	const struct model *plan; /* the model's layers and sizes */
	bool falls_back;
	bool reserves, shared; /* see device_choose */
	size_t number;	       /* of the GPU */
};

static void warn_user(const struct job_device *rank, struct error *message)
{
	if (rank->host)
		error_prefix(message, "host '%s'", rank->host);
	if (rank->warn)
		rank->warn(rank->warn_arg, message->text);
}

static void add_type(struct json *types, const char *type)
{
	if (!words_json_contain(types, type))
		json_add_text(types, NULL, type);
}

/* See cmd/internal/selftest.c. */
static struct json *test_request(const struct attempt *attempt)
{
	const struct job *job = attempt->job;
	struct json *request = json_object_new(), *types = json_array_new();
	struct model_row row;

	for (size_t i = 0; model_row(attempt->plan, i, &row); i++)
		add_type(types, row.layer);
	if (attempt->env->sparse)
		add_type(types, "sparse");
	if (attempt->env->lora.rank)
		add_type(types, "lora");
	json_add_count(request, "gpu", attempt->number);
	json_add_count(request, "precision", (uint64_t)job->params.precision);
	json_add(request, "layers", types);
	json_add_texts(request, "libraries", job->params.libraries.values,
		       job->params.libraries.count);
	json_add_text(request, "optimizer",
		      attempt->env->forward_only ? "" : job->optimizer.entry->name);
	return request;
}

static int open_tested(const struct attempt *attempt, struct error *err)
{
	SCOPED_JSON struct json *request = test_request(attempt);
	const struct gpu_verdict *verdict = gpu_probe_test_once(request, err);
	struct gpu **gpu = &attempt->env->gpu;
	struct error warning;

	if (!verdict)
		return error_prefix(err, "GPU %zu failed the self-test", attempt->number);
	if (verdict->rejected.text[0] && !attempt->falls_back)
		return error_set(err, "%s; " DEVICE_BLAS_ADVICE, verdict->rejected.text);
	if (gpu_open_builtin(gpu, (int)attempt->number,
			     (enum gpu_precision)attempt->job->params.precision, err) < 0)
		return -1;
	if (verdict->blas && !gpu_use_blas(*gpu, verdict->blas))
		return error_set(err, "cannot initialise '%s'; check nvidia-smi", verdict->path);
	if (verdict->rejected.text[0]) {
		error_set(&warning, "using %s because %s",
			  verdict->blas ? verdict->path : "slower built-in kernels",
			  verdict->rejected.text);
		warn_user(attempt->rank, &warning);
	}
	return 0;
}

/* The optimizer state moves to the GPU only when training starts, which is too late to use another
 * device. */
static int check_room(const struct attempt *attempt, struct error *err)
{
	struct gpu *gpu = attempt->env->gpu;
	const struct job *job = attempt->job;
	struct memory_env env = { .position.count[AXIS_REPLICA] = attempt->rank->replicas };
	void *room;

	if (attempt->env->forward_only)
		return 0;
	if (gpu_alloc(gpu, &room, (size_t)job_memory(job, attempt->plan, &env).slots, err) < 0)
		return -1;
	gpu_free(gpu, room);
	return 0;
}

static int advise_on_memory(const struct job *job, struct error *err)
{
	bool can_quantise =
		job->model_params.lora_rank && job->model_params.base != MODEL_BASE_INT8;

	if (err->kind != ERROR_GPU_FULL)
		return -1;
	return error_append(err, "; to use less memory, set train.micro_batch or train.recompute%s",
			    can_quantise ? ", or model.base: int8" : "");
}

static int build_on_gpu(struct model **out, struct attempt *attempt, struct error *err)
{
	const struct job_device *rank = attempt->rank;
	struct model_env *env = attempt->env;
	enum gpu_precision precision = (enum gpu_precision)attempt->job->params.precision;
	struct error warning;

	if (gpu_probe_is_off() ? gpu_open(&env->gpu, (int)attempt->number, precision, err) < 0
			       : open_tested(attempt, err) < 0)
		return -1;
	if (job_model_new(out, attempt->job, env, err) < 0 || check_room(attempt, err) < 0)
		return env->forward_only ? -1 : advise_on_memory(attempt->job, err);
	if (attempt->shared) {
		error_set(&warning,
			  "sharing GPU %zu with another run, because no visible GPU is free",
			  attempt->number);
		warn_user(rank, &warning);
	}
	return 0;
}

/* Undoes a failed attempt. Returns true if it has selected an idle GPU for another. */
static bool try_next(struct model **out, struct attempt *attempt, const struct error *why)
{
	const struct job_device *rank = attempt->rank;
	struct error reason = *why;

	model_free(*out);
	gpu_close(attempt->env->gpu);
	*out = NULL;
	attempt->env->gpu = NULL;
	if (stop_signal())
		return false;
	device_reject(attempt->number);
	/* A process can use only one MIG instance. */
	if (gpu_instances() ||
	    !device_choose_free(&attempt->number, rank->index, rank->ranks_here, attempt->reserves))
		return false;
	attempt->shared = false;
	error_prefix(&reason, "trying GPU %zu instead", attempt->number);
	warn_user(rank, &reason);
	return true;
}

/* Returns 0 if the CPU takes over. */
static int fall_back(const struct attempt *attempt, struct error *err)
{
	struct error reason = *err, none;
	bool has_others = gpu_probe_list(&none)->count > 1 && err->kind != ERROR_GPU_FULL;

	if (stop_signal())
		return error_set(err, "interrupted");
	if (!attempt->falls_back)
		return error_set(err,
				 "%s; to continue without it, set train.device to auto or cpu%s",
				 reason.text,
				 has_others ? ", or exclude it with the host's `gpus` key or "
					      "CUDA_VISIBLE_DEVICES"
					    : "");
	error_prefix(&reason, "using the CPU");
	warn_user(attempt->rank, &reason);
	return 0;
}

int job_device_build(struct model **out, const struct job *job, struct model_env *env,
		     const struct job_device *rank, struct error *err)
{
	const struct device *device = PART_AS(&job->device, struct device);
	struct attempt attempt = { .job = job,
				   .rank = rank,
				   .env = env,
				   .reserves = rank->warn && !env->forward_only,
				   .falls_back = !device->needs_gpus || env->forward_only };
	struct model_env outline = *env;
	struct model *plan;
	struct error reason;
	int status;

	if (!device->has_gpus)
		return 0;
	if (device_require(rank->ranks_here, &reason) < 0) {
		if (!attempt.falls_back)
			return error_set(err, "%s", reason.text);
		if (device_explain_cpu(rank->ranks_here, &reason))
			warn_user(rank, &reason);
		return 0;
	}
	outline.plan_only = true;
	if (library_load(job->params.libraries.values, job->params.libraries.count, err) < 0 ||
	    job_model_new(&plan, job, &outline, err) < 0)
		return -1;
	if (gpu_layers_support(plan, &reason) < 0) {
		model_free(plan);
		if (!attempt.falls_back)
			return error_set(err, "%s; set train.device to auto or cpu", reason.text);
		error_prefix(&reason, "using the CPU");
		warn_user(rank, &reason);
		return 0;
	}
	attempt.plan = plan;
	attempt.number =
		device_choose(rank->index, rank->ranks_here, attempt.reserves, &attempt.shared);
	do
		status = build_on_gpu(out, &attempt, err);
	while (status < 0 && try_next(out, &attempt, err));
	model_free(plan);
	return status < 0 ? fall_back(&attempt, err) : 0;
}
