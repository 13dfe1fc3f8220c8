/* Predicts the times of an existing plan on other links. */
#include <math.h>

#include "lib/base/scoped.h"
#include "lib/plan/plan_draft.h"

static struct cost cost_of_phase(const struct plan *plan, const struct cost_env *env,
				 const struct partition *groups)
{
	bool compressed = env->codec.ratio > 0;

	if (plan->kind == PLAN_DS_SYNC)
		return compressed ? cost_differences(env, groups) : cost_auto(env, groups);
	if (plan->kind == PLAN_HIERARCHICAL)
		return compressed ? cost_across(env, groups) : cost_hierarchical(env, groups);
	if (compressed)
		return cost_opaque(env, groups, COST_CHOSEN);
	switch (plan->kind) {
	case PLAN_DIRECT: return cost_direct(env, groups);
	case PLAN_FLAT: return cost_flat(env, groups);
	case PLAN_HALVING_DOUBLING: return cost_halving_doubling(env, groups);
	case PLAN_TREE: return cost_tree(env, groups);
	case PLAN_SPANNING_TREE: return cost_spanning_tree(env, plan->parents);
	default: return cost_ring(env, groups);
	}
}

static double mean_comm(const struct plan *plan, const struct plan_draft *draft)
{
	SCOPED(partition_release) struct partition all = partition_flat(draft->env->world, NULL);
	const struct schedule *schedule = &plan->schedule;
	struct cost_env env = draft->cost;
	double sum = 0;

	if (schedule->phases == 0)
		return cost_of_phase(plan, &env, &all).seconds;
	if (plan->islands)
		return plan_islands_comm(draft, plan);
	env.bytes *= draft->env->momentum ? 2 : 1;
	for (int p = 0; p < schedule->phases; p++)
		sum += cost_of_phase(plan, &env, &schedule->phase[p]).seconds;
	return sum / schedule->phases;
}

void plan_reprice(struct plan *plan, const struct plan_env *env)
{
	struct plan_list unused;
	struct plan_draft draft;

	plan_draft_begin(&draft, env, &unused);
	plan->comm_s = mean_comm(plan, &draft);
	plan_draft_release(&draft);
	plan->compute_s = plan->tail_s = 0;
	plan->step_s = plan->codec_s + plan->comm_s;
	plan_set_compute(plan, env);
}
