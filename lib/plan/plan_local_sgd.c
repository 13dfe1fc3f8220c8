/* Candidate for comparison: local SGD, with an average of all ranks once per period. */

#include "lib/base/memory.h"
#include "lib/plan/plan_draft.h"

static struct schedule alone_but_for_one(int world, const int *order, int period)
{
	struct schedule schedule = schedule_new(world, period);

	for (int p = 0; p + 1 < period; p++)
		schedule.phase[p] = partition_alone(world);
	schedule.phase[period - 1] = partition_flat(world, order);
	return schedule;
}

void plan_add_local_sgd(struct plan_draft *draft)
{
	const struct plan_order *order = &draft->orders[ORDER_BEST];
	int period = draft->env->consensus_period;
	struct partition all = partition_flat(draft->env->world, order->ranks);
	struct cost cost = cost_auto(&draft->cost, &all);
	struct plan plan = {
		.kind = PLAN_LOCAL_SGD,
		.name = xasprintf("local_sgd, every %d steps", period),
		.schedule = alone_but_for_one(draft->env->world, order->ranks, period),
		.step_s = draft->compute_s + cost.seconds / period,
		.compute_s = draft->compute_s,
		.comm_s = cost.seconds / period,
		.tail_s = cost.seconds / period,
		.exact_after = period,
		.bytes_sent = cost.bytes_sent / period,
		.bottleneck = plan_bottleneck(&draft->cost, &cost),
	};

	plan.contraction_per_s = plan_contraction_per_s(&plan);
	plan_list_add(draft->out, &plan);
	partition_release(&all);
}
