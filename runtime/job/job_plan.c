/* Describes a job to the planner, before a run and during it. */
#include "runtime/job/job_plan.h"

#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/plan/choice_env.h"
#include "lib/plan/plan.h"
#include "runtime/job/conflicts.h"
#include "runtime/job/job.h"
#include "runtime/job/job_auto.h"
#include "runtime/job/job_parallel.h"

enum { SUMS_REPLAN_STEPS = 20 };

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

/* With an explicit sync.order, which older stored runs all have, only plain groups may change. */
size_t job_replan_steps(const struct job *job, const struct plan *plan)
{
	const struct sync_strategy *strategy = job_strategy(job);

	if (job_adapts(job) || job_divides_state(job) || strcmp(job->plan.links, "none") == 0)
		return 0;
	if (job_features(job) & FEATURE(PRIVATE_SCHEME)) /* a switch may send plain weights */
		return 0;
	if (strategy->with_updates)
		return job_prefers_plan(job) ? SUMS_REPLAN_STEPS : 0;
	if (!strategy->planning.replan_steps || plan->kind != PLAN_DS_SYNC)
		return 0;
	if (job->sync_params.order != SYNC_ORDER_AUTO && (plan->islands || job_compresses(job)))
		return 0;
	return strategy->planning.replan_steps(job->sync.params);
}
