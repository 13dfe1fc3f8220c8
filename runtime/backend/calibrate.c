/* Measures the computation of a training step. */
#include "runtime/backend/calibrate.h"

#include <math.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/base/scoped.h"
#include "lib/links/links.h"
#include "lib/plan/plan.h"
#include "lib/system/clock.h"
#include "lib/system/limit.h"
#include "runtime/backend/registry.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/dataset_load.h"
#include "runtime/gpu/device.h"
#include "runtime/gpu/gpu_probe.h"
#include "runtime/job/backend.h"
#include "runtime/job/job.h"
#include "runtime/job/job_model.h"
#include "runtime/job/job_parallel.h"
#include "runtime/model/model.h"

/* Warm-up steps run with cold caches. */
enum { WARM = 2, MOST = 64 };

static const double MOMENT_S = 0.3, GLANCE_S = 0.02;

static int calibrate_step(struct backend *backend, size_t number, double *seconds,
			  struct error *err)
{
	double begun = clock_now(), part;
	struct backend_step result = { 0 };

	if (backend->ops->load(backend, number, &part, err) < 0 ||
	    backend->ops->gradients(backend, backend_ignore_ready, NULL, &result, err) < 0 ||
	    backend->ops->update(backend, number, &result, err) < 0)
		return -1;
	*seconds = clock_now() - begun;
	return 0;
}

int calibrate(const struct backend_env *env, double *step_s, char **outline, struct error *err)
{
	struct backend *backend;
	double seconds[MOST], begun;
	size_t count = 0;
	int status = backend_new(&backend, env, err);

	if (status < 0)
		return -1;
	backend->tolerates = true; /* only its speed matters */
	if (backend->shard)
		shard_drop_last(backend->shard);
	begun = clock_now();
	for (size_t i = 0; i < WARM && status == 0; i++)
		status = calibrate_step(backend, i, &seconds[0], err);
	while (status == 0 && (count == 0 || (count < MOST && clock_now() < begun + MOMENT_S))) {
		status = calibrate_step(backend, WARM + count, &seconds[count], err);
		count++;
	}
	if (status == 0)
		*step_s = numbers_median(seconds, count);
	if (outline) {
		*outline = backend->outline;
		backend->outline = NULL;
	}
	backend_free(backend);
	return status;
}

int calibrate_job(const struct job *job, size_t world, size_t ranks_here, double *step_s,
		  struct error *err)
{
	const struct data_format *format = PART_AS(&job->data, struct data_format);
	SCOPED(dataset_release) struct dataset train = { 0 }, none = { 0 };
	struct backend_env env = { .job = job,
				   .train = &train,
				   .test = &none,
				   .world = (unsigned)world,
				   .ranks_here = ranks_here,
				   .quiet = true };

	if (format && dataset_load(&job->data, job->params.seed, &train, NULL, err) < 0)
		return -1;
	return calibrate(&env, step_s, NULL, err);
}

bool calibrate_blocks_gpu(const struct job *job)
{
	const struct device *device = PART_AS(&job->device, struct device);
	struct error none;

	return device && device->has_gpus && gpu_probe_list(&none)->exclusive;
}

/* Takes the shortest time, as other processes can only add to it. */
static double time_passes(struct model *model, const struct batch *batch)
{
	SCOPED_FREE float *weight = xaligned(model_count(model) * sizeof(float));
	SCOPED_FREE float *grad = xaligned(model_count(model) * sizeof(float));
	double until = clock_now() + GLANCE_S, shortest_s = INFINITY;
	struct score score;

	model_init(model, weight);
	for (size_t i = 0; i <= WARM || (i < MOST && clock_now() < until); i++) {
		double begun = clock_now();

		model_forward_training(model, weight, batch, grad, &score);
		model_backward(model, weight, batch, grad, backend_ignore_ready, NULL);
		shortest_s = fmin(shortest_s, clock_now() - begun);
	}
	return shortest_s;
}

double calibrate_passes(const struct job *job, const struct model_env *outline, size_t samples)
{
	struct model_env env = *outline;
	struct batch batch = { .count = job_part_batch(job, samples), .training = true };
	struct model *model;
	struct error ignored; /* training reports it */
	double part_s;

	env.plan_only = env.in_parts = false;
	env.max_batch = batch.total = batch.count;
	if (env.sparse || job_model_new(&model, job, &env, &ignored) < 0)
		return NAN;
	batch.x = xaligned(batch.count * shape_count(&env.input) * sizeof(float));
	batch.targets = xaligned(batch.count * (env.labels ? env.labels : 1) * sizeof(float));
	part_s = time_passes(model, &batch);
	free(batch.x);
	free(batch.targets);
	model_free(model);
	return part_s * (double)samples / (double)batch.count;
}

void calibrate_buckets(struct plan_env *env, const struct job *job, const struct model *model)
{
	size_t count, end = model_count(model);
	const struct tensor *tensors = model_tensors(model, &count);

	env->bucket_bytes = (double)job->sync_params.bucket_bytes;
	env->buckets = 1;
	for (size_t i = count; i-- > 1;) {
		/* A layer's bias is ready together with the weights before it. */
		if (tensors[i].shape.rank < 2 ||
		    (end - tensors[i].offset) * sizeof(float) < job->sync_params.bucket_bytes)
			continue;
		env->buckets++;
		end = tensors[i].offset;
	}
}

double calibrate_crowding(size_t ranks_here)
{
	return fmax((double)ranks_here / (double)limit_cpus(), 1);
}

/* Compute time of a rank without faults; 0: unknown. */
static double compute_of_rank(const struct plan_env *env, int rank)
{
	const double *of_hosts = env->links->compute_s;

	if (!isnan(env->compute_s))
		return env->compute_s;
	return of_hosts ? fmax(of_hosts[env->host_of[rank]], 0) : 0;
}

double *calibrate_ranks(const struct plan_env *env, const struct job *job)
{
	double *mean_s = xcalloc((size_t)env->world, sizeof(*mean_s));

	for (int rank = 0; rank < env->world; rank++) {
		struct fault fault =
			fault_of_rank(&job->fault, job->params.seed, (unsigned)rank, 1);

		for (size_t step = 0; step < MOST; step++)
			mean_s[rank] +=
				fault_lasts(&fault, step, compute_of_rank(env, rank)) / MOST;
	}
	return mean_s;
}

void calibrate_faults(struct plan_env *env, const struct job *job)
{
	double real_s = 0, mean_s = 0, longest_s[MOST] = { 0 };

	for (int rank = 0; rank < env->world; rank++) {
		struct fault fault =
			fault_of_rank(&job->fault, job->params.seed, (unsigned)rank, 1);
		double own_s = compute_of_rank(env, rank);

		real_s = fmax(real_s, own_s);
		for (size_t step = 0; step < MOST; step++)
			longest_s[step] = fmax(longest_s[step], fault_lasts(&fault, step, own_s));
	}
	for (size_t step = 0; step < MOST; step++)
		mean_s += longest_s[step] / MOST;
	env->compute_s = mean_s;
	if (mean_s > real_s && env->bsp_overlap > 0) /* the delay precedes only the last bucket */
		env->bsp_overlap = 1 - (1 - env->bsp_overlap) * real_s / mean_s;
}
