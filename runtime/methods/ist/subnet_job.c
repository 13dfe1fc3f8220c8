/* The rules for jobs with independent subnet training. */
#include "runtime/methods/ist/subnet_job.h"

#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/config/setting.h"
#include "runtime/job/job_auto.h"
#include "runtime/job/job_memory.h"
#include "runtime/job/share_rule.h"
#include "runtime/methods/ist/ist.h"
#include "runtime/methods/ist/subnet.h"

bool job_trains_subnets(const struct job *job)
{
	return job->sync.entry == &sync_ist.entry;
}

void job_subnet_init(struct job_subnet *out, const struct job *job, struct subnet *subnet)
{
	*out = (struct job_subnet){ *job, sync_ist };
	out->strategy.splits_model = false;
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

int job_ist_memory(struct job_memory *out, const struct job *job, const struct model_env *whole,
		   const struct memory_env *env, struct error *err)
{
	size_t members = env->position.count[AXIS_TENSOR] ? env->position.count[AXIS_TENSOR] : 1;
	struct subnet subnet = { .member = env->position.index[AXIS_TENSOR], .members = members };
	struct model_env plan = *whole;
	struct model *outline, *trained = NULL, *shard = NULL;
	struct job_subnet trainer;
	int status;

	plan.plan_only = true;
	job_set_batch(job, job_rank_batch(job, members), &plan);
	if (job_model_new(&outline, job, &plan, err) < 0)
		return -1;
	subnet.whole = outline;
	job_subnet_init(&trainer, job, &subnet);
	status = subnet_check(outline, members, err) < 0
			 ? -1
			 : job_model_new(&trained, &trainer.job, &plan, err);
	plan.max_batch = JOB_IST_TEST_BATCH;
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

static bool is_given(const struct settings *given)
{
	const struct setting *named = settings_find(given, "sync.strategy");

	return named && named->count == 1 && strcmp(named->values[0], sync_ist.entry.name) == 0;
}

void job_ist_expand(struct settings *given)
{
	if (!is_given(given) || !settings_find(given, "sync.local_steps"))
		return;
	settings_remove(given, "sync.period");
	setting_rename(given, settings_find(given, "sync.local_steps"), "sync.period");
}

int job_ist_check_model(const struct job *job, const struct model *whole, size_t ranks,
			struct error *err)
{
	struct error why, other;

	if (!job_trains_subnets(job))
		return 0;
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
