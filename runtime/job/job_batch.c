/* The batch of one rank. */
#include "lib/plan/choice_search.h"
#include "runtime/job/job.h"
#include "runtime/job/job_auto.h"
#include "runtime/job/job_stages.h"
#include "runtime/job/share_rule.h"

size_t job_rank_batch(const struct job *job, size_t ranks)
{
	if (job_adapts(job) && job_changes_shares(job))
		return choice_most_share(job->params.batch, ranks);
	return share_most((enum share_rule)job->params.share, job->params.batch, ranks);
}

size_t job_part_batch(const struct job *job, size_t samples)
{
	size_t most = job->params.micro_batch;

	if (most == 0 && job_stages(job) != 1)
		most = 1;
	return most && most < samples ? most : samples;
}

void job_set_batch(const struct job *job, size_t samples, struct model_env *env)
{
	env->max_batch = job_part_batch(job, samples);
	env->in_parts = env->max_batch < samples;
	if (env->part.stages > 1)
		env->part.in_flight =
			stages_in_flight(env->part.stage, env->part.stages,
					 stages_micro_batches(samples, env->max_batch));
}
