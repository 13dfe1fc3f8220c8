/* Predicts the peak memory of a rank. */
#include "runtime/job/job_memory.h"

#include "lib/base/slice.h"
#include "runtime/exchange/residual.h"
#include "runtime/job/job.h"
#include "runtime/job/job_auto.h"
#include "runtime/job/job_base.h"
#include "runtime/job/job_model.h"
#include "runtime/job/job_parallel.h"
#include "runtime/job/job_private.h"
#include "runtime/job/job_stages.h"
#include "runtime/job/share_rule.h"
#include "runtime/model/stage.h"

static const double PROCESS_BYTES = 26 << 20; /* including the queue of a checkpoint */

static size_t count_replicas(const struct memory_env *env)
{
	return env->position.count[AXIS_REPLICA] ? env->position.count[AXIS_REPLICA] : 1;
}

static size_t count_slots(const struct job *job)
{
	const struct optimizer *optimizer = PART_AS(&job->optimizer, struct optimizer);
	size_t count = 0;

	while (count < OPTIM_SLOTS && optimizer->slot_names[count])
		count++;
	return count;
}

static double optimizer_bytes(const struct job *job, const struct model *model, size_t replicas)
{
	const struct optimizer *optimizer = PART_AS(&job->optimizer, struct optimizer);
	size_t tensor_count, count = model_count(model);
	const struct tensor *tensors = model_tensors(model, &tensor_count);

	count = slice_pieces(count, job_optimizer_shards(job, replicas));
	return (double)(count_slots(job) * count +
			optim_scratch(optimizer, tensors, tensor_count)) *
	       sizeof(float);
}

/* A run that chooses its strategy starts with bsp, without compression. */
static void add_strategy(struct job_memory *memory, const struct job *job,
			 const struct model *model, const struct memory_env *env)
{
	const struct sync_strategy *strategy = job_strategy(job);
	bool separate = job->shard.kind != SHARD_IID;
	struct sync_sizes sizes = { .count = job_shared_count(job, model),
				    .ranks = count_replicas(env),
				    .slots = count_slots(job),
				    .lossy = job_compresses(job),
				    .velocity =
					    separate && job->params.version > 1 &&
					    PART_AS(&job->optimizer, struct optimizer)->velocity,
				    .uneven = separate || job->params.share != SHARE_EQUAL };
	double block = (double)sizes.count * sizeof(float);
	struct sync_memory copies = { 0 };

	if (!job_adapts(job))
		copies = sync_memory(&job->sync, &sizes);
	if (!sync_sends_deltas(strategy) && !job_chooses_scheme(job))
		copies.arrays +=
			residual_copies(exchange_feedback(&job->exchange_params, &job->compressor));
	if (job_has_private(job, model)) { /* see personal_wrap */
		copies.arrays += 2 + (double)sizes.slots;
		memory->sync += memory->weights;
	}
	memory->sync += copies.arrays * block;
	memory->messages = copies.messages * block;
	if (env->elastic && sizes.ranks > 1 && !strategy->replicated)
		memory->elastic = block;
	/* Rank 0 saves the common state, and ranks that differ save their own as well. */
	memory->checkpoint = memory->weights + memory->slots + copies.arrays * block;
	if (!strategy->replicated && !job_adapts(job)) /* the arrays include the mean */
		memory->checkpoint += memory->slots + (sizes.ranks == 1 ? block : 0);
}

/* Returns a stage's number of message buffers, each for the activations of one micro-batch. */
static size_t stages_buffers(size_t stage, size_t stages, size_t micro_batches)
{
	return 4 * stages_in_flight(stage ? stage : 1, stages, micro_batches);
}

/* Returns the size of those buffers for `samples` per step, or 0 without a pipeline. */
static double stages_buffer_bytes(const struct job *job, const struct model *model,
				  const struct position *position, size_t samples)
{
	size_t stages = position->count[AXIS_STAGE];
	size_t part = job_part_batch(job, samples), buffers;
	struct model_row embedding;

	if (stages <= 1 || !model_row(model_whole(model), 0, &embedding))
		return 0;
	buffers = stages_buffers(position->index[AXIS_STAGE], stages,
				 stages_micro_batches(samples, part));
	if (job->parallel.wire == PARALLEL_WIRE_BF16)
		buffers = buffers / 2 + 1;
	return (double)(buffers * part * embedding.output.dim[0] * stage_width(model)) *
	       sizeof(float);
}

struct job_memory job_memory(const struct job *job, const struct model *model,
			     const struct memory_env *env)
{
	size_t samples = job_rank_batch(job, count_replicas(env));
	double block = (double)model_count(model) * sizeof(float), state;
	struct job_memory memory = { .weights = block,
				     .gradient = block,
				     .slots = optimizer_bytes(job, model, count_replicas(env)),
				     .arena = (double)model_arena_bytes(model),
				     .sync = stages_buffer_bytes(job, model, &env->position,
								 samples),
				     .process = PROCESS_BYTES,
				     .frozen = job_base_bytes(job, model) };

	add_strategy(&memory, job, model, env);
	state = memory.weights + memory.gradient + memory.slots;
	memory.host = state + memory.sync + memory.messages + memory.elastic + memory.process +
		      (env->gpu ? 0 : memory.arena);
	memory.gpu = env->gpu ? state + memory.arena + memory.frozen : 0;
	return memory;
}

int job_memory_at(struct job_memory *out, const struct job *job, const struct model_env *whole,
		  const struct memory_env *env, struct error *err)
{
	struct model_env plan = *whole;
	struct model *model;

	if (job_method(job)->memory)
		return job_method(job)->memory(out, job, whole, env, err);
	plan.plan_only = true;
	plan.gpu = NULL;
	plan.part = job_model_part(job, &env->position);
	job_set_batch(job, job_rank_batch(job, count_replicas(env)), &plan);
	if (job_model_new(&model, job, &plan, err) < 0)
		return -1;
	*out = job_memory(job, model, env);
	model_free(model);
	return 0;
}
