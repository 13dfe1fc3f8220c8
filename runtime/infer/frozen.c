/* A model with constant weights from a file, for inference. */
#include "runtime/infer/frozen.h"

#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/system/log.h"
#include "runtime/data/schema/stored.h"
#include "runtime/device/thread_pool.h"
#include "runtime/gpu/gpu.h"
#include "runtime/job/job.h"
#include "runtime/job/job_device.h"
#include "runtime/job/job_model.h"
#include "runtime/model/gpu_model.h"
#include "runtime/model/model.h"
#include "runtime/model/weights.h"

int frozen_load(struct frozen *frozen, const struct job *job, struct error *err)
{
	const struct data_format *format = PART_AS(&job->data, struct data_format);

	if (!format)
		return error_set(err,
				 "this command supports only dstrain's built-in models, but this "
				 "model was trained by the program '%s'",
				 job_program(job));
	return stored_load_train(&job->data, job->params.seed, &frozen->train, err);
}

static void log_fallback(void *arg, const char *text)
{
	(void)arg;
	log_warn("%s", text);
}

int frozen_build(struct frozen *frozen, const struct job *job, size_t max_batch, const char *path,
		 struct error *err)
{
	struct model_env env = job_model_env(job, &frozen->train);
	struct job_device rank = { .ranks_here = 1, .warn = log_fallback };

	env.pool = frozen->pool = thread_pool_new(thread_pool_size(job->params.threads, 1));
	env.max_batch = max_batch;
	env.forward_only = true;
	env.extends = frozen->extends;
	if (!frozen->on_cpu && job_device_build(&frozen->model, job, &env, &rank, err) < 0)
		return -1;
	frozen->gpu = env.gpu;
	if (!frozen->gpu && job_model_new(&frozen->model, job, &env, err) < 0)
		return -1;
	if (!frozen->copies && !frozen->gpu && !job->private_file)
		frozen->weight = weights_map(&frozen->mapped, frozen->model, path);
	if (frozen->weight)
		return 0;
	frozen->weight = xaligned(model_count(frozen->model) * sizeof(float));
	if (frozen->gpu)
		gpu_model_keep(frozen->model, frozen->weight);
	if (job->private_file)
		return weights_read_personal(frozen->weight, frozen->model, path, job->private_file,
					     err);
	return weights_read_file(frozen->weight, frozen->model, path, err);
}

void frozen_release(struct frozen *frozen)
{
	if (frozen->mapped.bytes)
		pretrained_unmap(&frozen->mapped);
	else
		free(frozen->weight);
	model_free(frozen->model);
	gpu_close(frozen->gpu);
	thread_pool_free(frozen->pool);
	dataset_release(&frozen->train);
	*frozen = (struct frozen){ 0 };
}
