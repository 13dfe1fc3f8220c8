/* Measures a host for the placement of stages, without building the whole model. */
#include <math.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/links/links.h"
#include "lib/system/clock.h"
#include "lib/system/limit.h"
#include "runtime/backend/calibrate.h"
#include "runtime/device/rng.h"
#include "runtime/device/thread_pool.h"
#include "runtime/gpu/device.h"
#include "runtime/gpu/gpu.h"
#include "runtime/gpu/gpu_probe.h"
#include "runtime/job/backend.h"
#include "runtime/job/job.h"
#include "runtime/job/job_device.h"
#include "runtime/job/job_model.h"
#include "runtime/job/job_parallel.h"
#include "runtime/model/stage.h"

/* Long enough to span several periods of a CPU quota. */
static const double TIMED_S = 0.4;

/* Small blocks are timed together up to this size, because one alone would stay in the cache. */
enum { TIMED_BYTES = 32 << 20 };
enum { QUICK_TOKENS = 128 }; /* per pass of calibrate_blocks */

/* One stage of two with blank samples. Zeroed is valid. */
struct sample_stage {
	struct model *model;
	struct batch batch;
	struct stage_call call;
	float *weight, *in, *out;
};

static void fill_stage(struct sample_stage *stage, const struct model_env *env)
{
	size_t tokens = env->max_batch * env->labels, floats = tokens * stage_width(stage->model);
	size_t bytes = model_count(stage->model) * sizeof(float);
	struct rng rng = rng_make(env->seed, RNG_FAULT, 0, 0);

	stage->batch = (struct batch){ .x = xaligned(tokens * sizeof(float)),
				       .targets = xaligned(tokens * sizeof(float)),
				       .count = env->max_batch,
				       .total = env->max_batch,
				       .length = env->part.stage ? env->labels : 0,
				       .training = true,
				       .partial = true };
	stage->weight = xaligned(bytes);
	stage->in = xaligned(floats * sizeof(float));
	stage->out = xaligned(floats * sizeof(float));
	stage->call = (struct stage_call){ .weight = stage->weight,
					   .batch = &stage->batch,
					   .grad = xaligned(bytes),
					   .ready = backend_ignore_ready };
	model_init(stage->model, stage->weight);
	for (size_t i = 0; i < floats; i++)
		stage->in[i] = (float)rng_normal(&rng, i);
}

static void run_passes(struct sample_stage *stage, bool has_head)
{
	struct score score;

	if (has_head) {
		stage_front(stage->model, &stage->call, stage->out);
		stage_back(stage->model, &stage->call, stage->in, stage->out, &score);
		stage_front_backward(stage->model, &stage->call, stage->in);
	} else {
		stage_forward(stage->model, &stage->call, stage->in, stage->out);
		stage_backward(stage->model, &stage->call, stage->in, stage->out);
	}
	stage->batch.adds = true;
}

/* Takes the mean, because a host that is throttled or shared is that slow in training too. */
static double measure_rate(struct sample_stage *stage, bool has_head)
{
	double begun, passes = 0;

	run_passes(stage, has_head);
	begun = clock_now();
	for (; passes == 0 || clock_now() < begun + TIMED_S; passes++)
		run_passes(stage, has_head);
	return passes * (double)stage->batch.count * model_flops(stage->model) /
	       (clock_now() - begun);
}

static void release_stage(struct sample_stage *stage)
{
	model_free(stage->model);
	free(stage->batch.x);
	free(stage->batch.targets);
	free(stage->call.grad);
	free(stage->weight);
	free(stage->in);
	free(stage->out);
}

static size_t working_bytes(const struct model *model)
{
	return 2 * model_count(model) * sizeof(float) + model_arena_bytes(model);
}

/* Leaves the rate unknown if the stage does not fit the host's memory: the planner then gives the
 * stage to another host. */
static int time_stage(struct link_host *host, const struct job *job, struct model_env env,
		      const struct job_device *rank, struct error *err)
{
	bool has_head = env.part.stage == 0;
	struct sample_stage stage = { 0 };
	struct model *outline;
	double bytes;
	int status;

	if (job_model_new(&outline, job, &env, err) < 0)
		return -1;
	bytes = (double)working_bytes(outline);
	model_free(outline);
	if (bytes > fmin(host->memory_bytes, host->rank_memory_bytes))
		return 0;
	env.plan_only = false;
	status = job_device_build(&stage.model, job, &env, rank, err);
	if (status == 0 && !env.gpu)
		status = job_model_new(&stage.model, job, &env, err);
	if (status == 0) {
		fill_stage(&stage, &env);
		*(has_head ? &host->head_flops_per_s : &host->block_flops_per_s) =
			measure_rate(&stage, has_head) /
			calibrate_crowding(env.gpu ? 1 : rank->ranks_here);
		status = model_check(stage.model, err);
	}
	release_stage(&stage);
	if (env.gpu && gpu_is_integrated(env.gpu)) {
		host->gpu_integrated = 1;
		host->gpu_memory_bytes = host->memory_bytes; /* the driver omits the page cache */
	} else if (env.gpu) {
		host->gpu_memory_bytes = (double)gpu_free_bytes(env.gpu);
	}
	gpu_close(env.gpu);
	return status;
}

void calibrate_memory(struct link_host *host)
{
	struct limit_memory limit = limit_memory();

	host->memory_bytes = (double)limit.available_bytes;
	if (limit.process_bytes != UINT64_MAX)
		host->rank_memory_bytes = (double)limit.process_bytes;
}

/* Times as many blocks as exceed the cache, and then the head if it is wanted. */
static int time_stages(struct link_host *out, const struct job *job, struct model_env env,
		       size_t ranks_here, bool with_head, struct error *err)
{
	struct job_device rank = { .ranks_here = ranks_here };
	struct model *whole;
	size_t count, timed, blocks[2];
	int status;

	*out = link_host_unknown;
	calibrate_memory(out);
	env.part = (struct model_part){ 0 };
	env.plan_only = env.in_parts = true;
	if (job_model_new(&whole, job, &env, err) < 0)
		return -1;
	count = model_blocks(whole);
	timed = numbers_min(TIMED_BYTES * count / working_bytes(whole), count / 2);
	model_free(whole);
	if (count == 0)
		return 0;
	env.pool = thread_pool_new(thread_pool_size(job->params.threads, ranks_here));
	env.part = (struct model_part){
		.stage = 1, .stages = 2, .blocks = blocks, .members = job->parallel.tensor
	};
	blocks[1] = timed ? timed : 1;
	blocks[0] = count - blocks[1];
	status = time_stage(out, job, env, &rank, err);
	env.part.stage = blocks[0] = 0;
	blocks[1] = count;
	if (status == 0 && with_head)
		status = time_stage(out, job, env, &rank, err);
	thread_pool_free(env.pool);
	return status;
}

int calibrate_host(struct link_host *out, const struct job *job, const struct model_env *outline,
		   size_t ranks_here, struct error *err)
{
	struct model_env env = *outline;

	env.max_batch = job->params.micro_batch ? job_part_batch(job, job->params.batch) : 1;
	return time_stages(out, job, env, ranks_here, true, err);
}

double calibrate_blocks(const struct job *job, const struct model_env *outline, size_t ranks_here)
{
	const struct device *device = PART_AS(&job->device, struct device);
	struct model_env env = *outline;
	struct job stored = *job;
	struct link_host host;

	if (device->needs_gpus || (device->has_gpus && gpu_probe_list(IGNORE_ERROR)->count > 0))
		return NAN;
	stored.model_params.base = MODEL_BASE_STORED; /* int8 would write to the cache */
	env.recompute = MODEL_RECOMPUTE_NO;
	env.input.dim[0] = env.labels = numbers_min(env.labels, QUICK_TOKENS);
	env.max_batch = numbers_min(env.max_batch, QUICK_TOKENS / env.labels);
	if (time_stages(&host, &stored, env, ranks_here, false, IGNORE_ERROR) < 0)
		return NAN;
	return host.block_flops_per_s;
}
