/* Describes a job to the planner, before a run and during it. */
#include "runtime/job/job_plan.h"

#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/plan/choice_env.h"
#include "lib/plan/plan.h"
#include "runtime/job/job.h"
#include "runtime/job/job_auto.h"

void job_plan_inputs(const struct job *job, const struct model *model, struct plan_env *env)
{
	const struct sync_strategy *strategy = job_strategy(job);
	struct choice_env limits = { .world = env->world };

	job_choice_model(job, model, &limits);
	env->adam = limits.adam;
	env->islands = true;
	env->skewed = job->shard.kind != SHARD_IID;
	env->equal_weights = limits.most <= CHOICE_QUANTISED || limits.excludes[CHOICE_WEIGHTS];
	env->bytes = limits.bytes;
	env->seed = job->params.seed;
	env->scheme = job_scheme(job);
	env->consensus_period = (int)job->plan.consensus_period;
	env->bsp_overlap = plan_bsp_overlap(limits.bytes, limits.bucket_bytes);
	if (strategy->planning.configure)
		strategy->planning.configure(job->sync.params, env);
}

void job_plan_outline(const char *outline, struct plan_env *env)
{
	struct error ignored; /* the outline has been checked */
	SCOPED_JSON struct json *json = json_parse(outline, strlen(outline), &ignored);

	env->adam = json_size(json_get(json, "momentum")) == 0;
	env->islands &= !json_get_text(json_get(json, "obstacles"), "gradients");
}
