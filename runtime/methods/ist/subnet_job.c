/* The job that trains one subnet, and a rank's requirements for it. */
#include "runtime/methods/ist/subnet_job.h"

#include "lib/base/error.h"
#include "runtime/job/job_memory.h"
#include "runtime/job/job_model.h"
#include "runtime/job/job_parallel.h"
#include "runtime/methods/ist/subnet.h"

void subnet_job_init(struct subnet_job *out, const struct job *job, struct subnet *subnet)
{
	*out = (struct subnet_job){ *job, *job_strategy(job) };
	out->strategy.method = NULL;
	out->job.sync.entry = &out->strategy.entry;
	out->job.model = subnet_preset(subnet);
	out->job.layers = (struct layer_list){ 0 };
}

/* Adds the shard with its optimizer state, and the messages of one array: those that are sent,
 * those that are received, and the next ones, which may arrive early. */
static void add_shard(struct job_memory *memory, const struct job *job, const struct model *shard,
		      size_t members)
{
	const struct optimizer *optimizer = PART_AS(&job->optimizer, struct optimizer);
	double block = (double)model_count(shard) * sizeof(float), slots = 0;
	double messages = 3 * memory->weights * (double)(members - 1) / (double)members;
	double arena = (double)model_arena_bytes(shard);

	for (size_t i = 0; i < OPTIM_SLOTS && optimizer->slot_names[i]; i++)
		slots += block;
	memory->weights += block;
	memory->slots += slots;
	memory->arena += arena;
	memory->sync += messages;
	memory->host += block + slots + arena + messages;
	memory->checkpoint = block + slots;
}

int subnet_job_memory(struct job_memory *out, const struct job *job, const struct model_env *whole,
		      const struct memory_env *env, struct error *err)
{
	struct model_part part = job_model_part(job, &env->position);
	size_t members = part.members ? part.members : 1;
	struct subnet subnet = { .member = part.member, .members = members };
	struct model_env plan = *whole;
	struct model *outline, *trained = NULL, *shard = NULL;
	struct subnet_job trainer;
	int status;

	plan.plan_only = true;
	job_set_batch(job, job_rank_batch(job, members), &plan);
	if (job_model_new(&outline, job, &plan, err) < 0)
		return -1;
	subnet.whole = outline;
	subnet_job_init(&trainer, job, &subnet);
	status = subnet_check(outline, members, err) < 0
			 ? -1
			 : job_model_new(&trained, &trainer.job, &plan, err);
	plan.max_batch = SUBNET_TEST_BATCH;
	if (status == 0)
		status = subnet_shard_new(&shard, &subnet, &plan, err);
	if (status == 0) {
		*out = job_memory(&trainer.job, trained, &(struct memory_env){ 0 });
		add_shard(out, job, shard, members);
	}
	model_free(shard);
	model_free(trained);
	model_free(outline);
	return status;
}

int subnet_job_check_model(const struct job *job, const struct model *whole, size_t ranks,
			   struct error *err)
{
	struct error why, other;

	if (job->params.batch < ranks)
		return error_set(err, "train.batch: %zu is smaller than the number of ranks (%zu)",
				 job->params.batch, ranks);
	if (subnet_check(whole, ranks, &why) == 0)
		return 0;
	if (subnet_check(whole, 1, &other) == 0)
		return error_set(err,
				 "sync.strategy: 'ist' divides each hidden layer among the ranks, "
				 "but %s; widen the layer, or use fewer ranks",
				 why.text);
	return error_set(err,
			 "sync.strategy: 'ist' needs a multilayer perceptron, but %s; use a wide "
			 "model.preset=mlp, or set sync.strategy=local_sgd",
			 why.text);
}
