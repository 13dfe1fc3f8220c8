/* Prices the plans for a measured network on the true one. A step computes nothing, so that no
 * error is hidden. */
#ifndef DSTRAIN_TESTS_SUPPORT_REGRET_H
#define DSTRAIN_TESTS_SUPPORT_REGRET_H

#include <assert.h>
#include <math.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/plan/plan_draft.h"

/* Time to a given loss, relative to the plan for the true network. */
struct regret {
	double bsp, ds_sync;
};

static inline double islands_seconds(const struct cost_env *env, const struct plan *plan)
{
	const struct partition *islands = &plan->schedule.phase[0];
	SCOPED(partition_release) struct partition leaders = partition_leaders(islands, env->world);
	struct cost_env inside = *env;
	double across_s;

	inside.measured = cost_or_default(plan->inside);
	across_s = cost_auto(env, &leaders).seconds + cost_broadcast(&inside, islands).seconds;
	return cost_auto(&inside, islands).seconds + across_s / plan->schedule.phases;
}

static inline double step_seconds(struct cost_env env, const struct plan *plan)
{
	static struct cost (*const costs[])(const struct cost_env *, const struct partition *) = {
		[PLAN_RING] = cost_ring,    [PLAN_DIRECT] = cost_direct,
		[PLAN_FLAT] = cost_flat,    [PLAN_HALVING_DOUBLING] = cost_halving_doubling,
		[PLAN_TREE] = cost_tree,    [PLAN_HIERARCHICAL] = cost_hierarchical,
		[PLAN_DS_SYNC] = cost_auto,
	};
	double sum = 0;

	env.measured = plan->network;
	if (plan->islands)
		return islands_seconds(&env, plan);
	if (plan->kind == PLAN_SPANNING_TREE)
		return cost_spanning_tree(&env, plan->parents).seconds;
	for (int p = 0; p < plan->schedule.phases; p++)
		sum += costs[plan->kind](&env, &plan->schedule.phase[p]).seconds;
	return sum / plan->schedule.phases;
}

/* NULL: there is no such plan. */
static inline const struct plan *best_plan(const struct plan_list *list, bool exact)
{
	for (const struct plan *plan = list->plans; plan < list->plans + list->count; plan++)
		if (!plan->on_request &&
		    (exact ? plan_is_allreduce(plan) : plan->kind == PLAN_DS_SYNC))
			return plan;
	return NULL;
}

static inline double regret_ratio(const struct cost_env *truth, const struct plan *ideal,
				  const struct plan *found)
{
	if (!ideal || !found)
		return ideal ? HUGE_VAL : 1;
	assert(fabs(step_seconds(*truth, ideal) / ideal->step_s - 1) < 0.01); /* as the planner */
	return step_seconds(*truth, found) * found->factor / plan_seconds(ideal);
}

/* Both networks have the same hosts in the same order. */
static inline struct regret regret_of(const struct links *truth, const struct links *measured,
				      double search_s)
{
	SCOPED_FREE int *host_of = xcalloc(truth->hosts, sizeof(*host_of));
	struct plan_env env = { .links = measured,
				.host_of = host_of,
				.world = (int)truth->hosts,
				.bytes = 4 << 20,
				.consensus_period = 8,
				.islands = true,
				.search_s = search_s,
				.assumes_links = true };
	SCOPED(plan_list_release) struct plan_list found = { 0 }, ideal = { 0 }, unused = { 0 };
	struct plan_draft draft;
	struct regret regret;

	for (int rank = 0; rank < env.world; rank++)
		host_of[rank] = rank;
	plan_build(&found, &env, IGNORE_ERROR);
	env.links = truth;
	plan_build(&ideal, &env, IGNORE_ERROR);
	env.search_s = 0;
	plan_draft_begin(&draft, &env, &unused);
	regret.bsp = regret_ratio(&draft.cost, best_plan(&ideal, true), best_plan(&found, true));
	regret.ds_sync =
		regret_ratio(&draft.cost, best_plan(&ideal, false), best_plan(&found, false));
	plan_draft_release(&draft);
	return regret;
}

#endif
