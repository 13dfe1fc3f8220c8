/* Placeholder for the strategy that the plan chooses: the command that starts a run makes the plan,
 * and puts the chosen strategy into the recipe before workers see it. */
#include "runtime/sync/auto.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/config/recipe.h"
#include "lib/config/setting.h"
#include "lib/plan/plan.h"
#include "runtime/sync/core/strategy.h"
#include "runtime/sync/registry.h"

/* Another sum changes the last digits of the results, so it must save more than the error of a
 * measurement: this fraction of the communication, and this time per step. */
static const double LEAST_SAVING = 0.06, LEAST_SAVING_S = 1e-3;

/* The strategy that follows each kind of plan. */
static const struct candidate {
	enum plan_kind kind;
	const char *strategy;
	enum coll_algorithm allreduce;
} candidates[] = {
	{ PLAN_RING, "bsp", COLL_RING },
	{ PLAN_DIRECT, "bsp", COLL_DIRECT },
	{ PLAN_FLAT, "bsp", COLL_FLAT },
	{ PLAN_HALVING_DOUBLING, "bsp", COLL_HALVING_DOUBLING },
	{ PLAN_TREE, "bsp", COLL_TREE },
	{ PLAN_HIERARCHICAL, "bsp", COLL_HIERARCHICAL },
	{ PLAN_SPANNING_TREE, "bsp", COLL_SPANNING_TREE },
	{ PLAN_DS_SYNC, "ds_sync", COLL_AUTO },
};

static const struct candidate *candidate_of(const struct plan *plan)
{
	for (size_t i = 0; i < ARRAY_SIZE(candidates); i++)
		if (candidates[i].kind == plan->kind)
			return &candidates[i];
	return NULL;
}

static const struct sync_strategy *strategy_of(const struct candidate *candidate)
{
	struct part part = { .entry = candidate
					      ? registry_find(&sync_strategies, candidate->strategy)
					      : NULL };

	return PART_AS(&part, struct sync_strategy);
}

static bool chooses(const struct sync_wish *wish)
{
	return PART_AS(wish->strategy, struct sync_strategy)->chosen_by_plan;
}

/* Compressed messages have one allreduce algorithm, apart from the hierarchical one. */
static bool runs_algorithm(const struct sync_wish *wish, const struct plan *plan)
{
	enum coll_algorithm allreduce = (enum coll_algorithm)wish->params->allreduce;

	if (allreduce == COLL_AUTO || (plan->compressed && allreduce != COLL_HIERARCHICAL))
		return plan->automatic;
	return candidate_of(plan)->allreduce == allreduce;
}

static bool follows(const struct sync_wish *wish, const struct plan *plan)
{
	const struct sync_strategy *named = PART_AS(wish->strategy, struct sync_strategy);
	const struct sync_params *params = wish->params;
	const struct candidate *candidate = candidate_of(plan);
	const struct sync_strategy *needed = strategy_of(candidate);

	if (!needed || (plan->on_request && params->order == SYNC_ORDER_PLANNED))
		return false;
	if (chooses(wish))
		return needed->only_sums || !(wish->needs_sums && plan->compressed);
	/* Strategies and plans that need each other match only as a pair. */
	if (named->planning.wants_plan || needed->planning.wants_plan)
		return strcmp(named->entry.name, needed->entry.name) == 0;
	if (params->order != SYNC_ORDER_PLANNED && plan->kind != PLAN_HIERARCHICAL &&
	    !plan->parents && !plan_is_in_given_order(plan))
		return false;
	return runs_algorithm(wish, plan);
}

static const struct plan *first_followed(const struct plan_list *list, const struct sync_wish *wish)
{
	const struct plan *found = NULL;

	for (size_t i = 0; i < list->count && sync_wants_groups(wish->strategy); i++)
		if (list->plans[i].kind == PLAN_HIERARCHICAL && !list->plans[i].compressed)
			return &list->plans[i];
	for (size_t i = 0; i < list->count; i++) {
		const struct plan *plan = &list->plans[i];

		if (!follows(wish, plan))
			continue;
		if (chooses(wish) || plan->compressed == wish->compressed)
			return plan;
		if (!found && !plan->compressed)
			found = plan;
	}
	return found;
}

/* With compression, another algorithm would compress other sums. */
static bool may_replace_auto(const struct sync_wish *wish, const struct plan *plan)
{
	if (wish->compressed || plan->compressed || !plan_is_allreduce(plan))
		return false;
	if (plan->kind == PLAN_HIERARCHICAL)
		return !wish->is_script;
	return plan->kind != PLAN_FLAT || plan->bytes_sent <= COST_WINDOW_MAX;
}

static const struct plan *if_clearly_faster(const struct plan *plan, const struct plan *usual)
{
	double saving_s = usual->comm_s - plan->comm_s;

	return saving_s > LEAST_SAVING * usual->comm_s && saving_s > LEAST_SAVING_S ? plan : usual;
}

/* Prefers the sum of a run without a plan, then the same sum in another order. Ignores compute
 * times, so that the same links always give the same bits. */
const struct plan *sync_choose(const struct plan_list *list, const struct sync_wish *wish)
{
	const struct plan *usual = first_followed(list, wish), *ordered = usual, *best = usual;

	if (!usual || !wish->fastest || !plan_is_allreduce(usual))
		return usual;
	for (const struct plan *plan = list->plans; plan < list->plans + list->count; plan++) {
		if (plan->automatic && plan->compressed == usual->compressed && !plan->on_request)
			ordered = plan;
		if (may_replace_auto(wish, plan) && plan->comm_s < best->comm_s)
			best = plan;
	}
	return if_clearly_faster(best, if_clearly_faster(ordered, usual));
}

struct sync_params sync_follow(const struct plan *plan, const struct sync_wish *wish)
{
	struct sync_params params = *wish->params;

	if (!plan || !plan->schedule.phases) {
		params.order = SYNC_ORDER_GIVEN;
		return params;
	}
	if (params.order == SYNC_ORDER_AUTO)
		params.order = wish->fastest && !plan_is_in_given_order(plan) ? SYNC_ORDER_PLANNED
									      : SYNC_ORDER_GIVEN;
	if (wish->fastest && !plan->automatic && may_replace_auto(wish, plan))
		params.allreduce = candidate_of(plan)->allreduce;
	return params;
}

/* The options in the recipe are those of a strategy that the plan chooses. */
static void drop_unknown(struct settings *recipe, const struct entry *chosen)
{
	const struct setting *named = settings_find(recipe, "sync.strategy");
	const struct entry *before = registry_find(&sync_strategies, named->values[0]);

	for (const struct opt *row = before->options; row && row->key; row++) {
		char *key = xasprintf("sync.%s", row->key);

		if (!recipe_option(chosen->options, row->key))
			settings_remove(recipe, key);
		free(key);
	}
}

void sync_settle(struct settings *recipe, const struct plan *plan, bool keeps)
{
	static const struct location place = { .file = "plan" };
	const struct candidate *candidate = plan ? candidate_of(plan) : &candidates[0];

	drop_unknown(recipe, &strategy_of(candidate)->entry);
	settings_set(recipe, "sync.strategy", candidate->strategy, place);
	if (!plan)
		return;
	settings_set(
		recipe, "sync.allreduce",
		coll_algorithm_names[plan->compressed && plan->automatic ? COLL_AUTO
									 : candidate->allreduce],
		place);
	settings_set(recipe, "sync.order", "planned", place);
	if (!keeps) {
		settings_remove(recipe, "compress");
		settings_set(recipe, "compress.scheme", "none", place);
	}
}

/* Merges the declarations of all strategies that the plan may choose, with their options. */
static void configure_plan(const void *params, struct plan_env *env)
{
	(void)params;
	for (size_t i = 0; i < ARRAY_SIZE(candidates); i++) {
		struct part part = part_default(&sync_strategies, candidates[i].strategy);
		const struct sync_strategy *strategy = PART_AS(&part, struct sync_strategy);

		if (strategy->planning.configure)
			strategy->planning.configure(part.params, env);
		part_release(&part);
	}
}

static int auto_init(void *state, const void *params, const struct sync_env *env, struct error *err)
{
	(void)state;
	(void)params;
	(void)env;
	return error_set(err, "sync.strategy: 'auto' did not select a strategy; choose one from "
			      "`dstrain list sync`");
}

const struct sync_strategy sync_auto = {
	.entry = { .name = "auto",
		   .summary =
			   "use the strategy that the planner predicts to reach a loss soonest" },
	.chosen_by_plan = true,
	.planning = { .configure = configure_plan },
	.init = auto_init,
};

static int auto_gradients(void *state, size_t step, const struct buckets *batch, struct error *err)
{
	(void)step;
	(void)batch;
	return auto_init(state, NULL, NULL, err);
}

const struct sync_strategy sync_adaptive = {
	.entry = { .name = "auto" },
	.payload = SYNC_PAYLOAD_GROUP_DELTAS,
	.in_slices = true,
	.init = auto_init,
	.gradients = auto_gradients,
};
