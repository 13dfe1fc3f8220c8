/*
 * Candidates for ds_sync whose groups stay together. Such islands sum their gradients exactly, so
 * that an adaptive optimizer normalises by the gradient of the island, not by the noisier one of a
 * rank. The islands average their weights once per period.
 */
#include "lib/base/memory.h"
#include "lib/plan/choice_quality.h"
#include "lib/plan/cost_stage.h"
#include "lib/plan/plan_draft.h"

enum { MOST_ISLANDS = 8 }; /* of a network without racks */

struct islands_cost {
	struct cost within; /* sum of the gradients */
	struct cost across; /* average of the leaders, and its broadcast */
};

static struct islands_cost price(const struct plan_draft *draft, const struct partition *islands,
				 bool compressed)
{
	struct partition leaders = partition_leaders(islands, draft->env->world);
	struct cost_env inside = draft->cost;
	struct islands_cost cost;
	struct cost broadcast;

	inside.measured = cost_or_default(cost_measure(&inside, islands));
	cost.within = cost_auto(&inside, islands);
	broadcast = cost_broadcast(&inside, islands);
	cost.across = compressed ? cost_opaque(&draft->cost, &leaders, COST_CHOSEN)
				 : cost_auto(&draft->cost, &leaders);
	/* The broadcast includes the compression error. */
	cost.across.seconds += (1 + compressed) * broadcast.seconds;
	cost.across.bytes_sent += (1 + compressed) * broadcast.bytes_sent;
	partition_release(&leaders);
	return cost;
}

static struct plan plan_of(const struct plan_draft *draft, const struct partition *islands,
			   const struct islands_cost *cost, int period)
{
	double across_s = cost->across.seconds / period;
	struct plan plan = {
		.kind = PLAN_DS_SYNC,
		.islands = true,
		.schedule = schedule_new(draft->env->world, period),
		.compute_s = draft->compute_s,
		.comm_s = cost->within.seconds + across_s,
		.tail_s = across_s,
		.codec_s = cost->across.codec_s / period,
		.exact_after = period,
		.bytes_sent = cost->within.bytes_sent + cost->across.bytes_sent / period,
		.bottleneck = plan_bottleneck(&draft->cost, across_s > cost->within.seconds
								    ? &cost->across
								    : &cost->within),
	};

	for (int p = 0; p + 1 < period; p++)
		partition_copy(&plan.schedule.phase[p], islands);
	plan.schedule.phase[period - 1] = partition_flat(draft->env->world, islands->ranks);
	plan.step_s = plan.compute_s + plan.codec_s + across_s +
		      plan_exposed(draft, cost->within.seconds, draft->env->bsp_overlap);
	plan.factor = choice_plan_factor(&plan, draft->env);
	plan.contraction_per_s = plan_contraction_per_s(&plan);
	return plan;
}

static void add_best_period(struct plan_draft *draft, const struct partition *islands,
			    const char *order, bool compressed)
{
	const struct plan_env *env = draft->env;
	struct islands_cost cost = price(draft, islands, compressed);
	struct plan best = plan_of(draft, islands, &cost, 2);
	/* These islands diverge faster, which shows in the final model. */
	int longest = env->consensus_period / (env->adam || env->skewed ? 2 : 1);

	if (compressed && env->codec.very_sparse) /* an average leaves most weights untouched */
		longest = 2;
	for (int period = 4; period <= longest; period *= 2) {
		struct plan plan = plan_of(draft, islands, &cost, period);

		if (plan_seconds(&plan) * PLAN_TIE >= plan_seconds(&best)) {
			plan_release(&plan);
			break;
		}
		plan_release(&best);
		best = plan;
	}
	best.compressed = compressed;
	best.name = xasprintf("ds_sync %d islands (%d near, 1 of all), %s%s", islands->groups,
			      best.schedule.phases - 1, order, compressed ? ", compressed" : "");
	plan_list_add(draft->out, &best);
}

static void add_division(struct plan_draft *draft, const struct partition *islands,
			 const char *order)
{
	add_best_period(draft, islands, order, false);
	if (draft->env->codec.ratio > 0)
		add_best_period(draft, islands, order, true);
}

/* Shuffled groups have equal sizes, so they cannot stay inside such branches. */
static bool has_unequal_branches(const struct plan_layout *layout)
{
	for (int i = 0; i < layout->divisions; i++)
		if (cost_largest_group(&layout->division[i]) * layout->division[i].groups >
		    layout->world)
			return true;
	return false;
}

void plan_add_islands(struct plan_draft *draft)
{
	const struct plan_order *order = &draft->orders[ORDER_BEST];
	const struct plan_env *env = draft->env;
	int world = env->world;
	const struct plan_layout *layout = &draft->layout;

	if (env->consensus_period < 2 ||
	    !(env->adam || env->skewed || has_unequal_branches(layout)))
		return;
	for (int i = 0; i < layout->divisions; i++)
		add_division(draft, &layout->division[i], "rack-major");
	if (layout->divisions > 0)
		return;
	for (int count = 2; count <= MOST_ISLANDS && 2 * count <= world; count *= 2) {
		struct partition islands = partition_cut(world, order->ranks, count);

		add_division(draft, &islands, order->name);
		partition_release(&islands);
	}
}

double plan_islands_comm(const struct plan_draft *draft, const struct plan *plan)
{
	struct islands_cost cost = price(draft, &plan->schedule.phase[0], plan->compressed);

	return cost.within.seconds + cost.across.seconds / plan->schedule.phases;
}

/* In local SGD, every rank is an island. */
void plan_add_local_sgd(struct plan_draft *draft)
{
	int world = draft->env->world, period = draft->env->consensus_period;
	struct partition alone = partition_cut(world, draft->orders[ORDER_BEST].ranks, world);
	struct islands_cost cost = price(draft, &alone, false);
	struct plan plan = plan_of(draft, &alone, &cost, period);

	plan.kind = PLAN_LOCAL_SGD;
	plan.islands = false;
	plan.name = xasprintf("local_sgd, every %d steps", period);
	plan_list_add(draft->out, &plan);
	partition_release(&alone);
}
