/* Predicts the peak memory of a rank. */
#include "runtime/job/job_memory.h"

#include "lib/base/slice.h"
#include "runtime/job/job.h"
#include "runtime/job/job_base.h"
#include "runtime/job/job_ist.h"
#include "runtime/job/job_stages.h"
#include "runtime/model/stage.h"

static const double PROCESS_BYTES = 16 << 20;

static size_t count_replicas(const struct memory_env *env)
{
	return env->position.count[AXIS_REPLICA] ? env->position.count[AXIS_REPLICA] : 1;
}

static size_t count_micro_batches(const struct job *job, const struct memory_env *env)
{
	size_t samples = job_rank_batch(job, count_replicas(env));

	return slice_pieces(samples, job_part_batch(job, samples));
}

struct job_memory job_memory(const struct job *job, const struct model *model,
			     const struct memory_env *env)
{
	const struct optimizer *optimizer = PART_AS(&job->optimizer, struct optimizer);
	size_t count;
	const struct tensor *tensors = model_tensors(model, &count);
	double block = (double)model_count(model) * sizeof(float), state;
	struct job_memory memory = { .weights = block,
				     .gradient = block,
				     .arena = (double)model_arena_bytes(model),
				     .process = PROCESS_BYTES,
				     .frozen = job_base_bytes(job, model) };

	for (size_t i = 0; i < OPTIM_SLOTS && optimizer->slot_names[i]; i++)
		memory.slots += block;
	memory.slots += (double)optim_scratch(optimizer, tensors, count) * sizeof(float);
	state = memory.weights + memory.gradient + memory.slots;
	memory.host = state + memory.process + (env->gpu ? 0 : memory.arena);
	memory.gpu = env->gpu ? state + memory.arena + memory.frozen : 0;
	return memory;
}

int job_memory_at(struct job_memory *out, const struct job *job, const struct model_env *whole,
		  const struct memory_env *env, struct error *err)
{
	struct model_env plan = *whole;
	struct model *model;

	if (job_trains_subnets(job))
		return job_ist_memory(out, job, whole, env, err);
	plan.plan_only = true;
	plan.gpu = NULL;
	plan.part = job_model_part(job, &env->position);
	if (plan.part.stages > 1)
		plan.part.in_flight = stages_in_flight(plan.part.stage, plan.part.stages,
						       count_micro_batches(job, env));
	job_set_batch(job, job_rank_batch(job, count_replicas(env)), &plan);
	if (job_model_new(&model, job, &plan, err) < 0)
		return -1;
	*out = job_memory(job, model, env);
	model_free(model);
	return 0;
}
