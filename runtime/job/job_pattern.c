/* Asks a job's strategy for its pattern, with the inputs that its ranks will have. */
#include "runtime/job/job_pattern.h"

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/plan/choice.h"
#include "runtime/compress/core/network.h"
#include "runtime/job/job.h"
#include "runtime/job/job_auto.h"

static void add_plan(struct pattern *pattern, const struct plan *plan)
{
	pattern_add_schedule(pattern, &plan->schedule);
	if (plan->kind != PLAN_HIERARCHICAL)
		return;
	pattern_add_group(pattern, 1, NULL, plan->schedule.world);
	pattern->rows[pattern->count - 1].text = xstrdup("then between these groups");
}

struct pattern job_pattern(const struct job *job, const struct plan *plan,
			   const struct compress_network *network)
{
	const struct sync_strategy *strategy = job_strategy(job);
	struct sync_params params = job_follow_plan(job, plan);
	bool ordered = params.order == SYNC_ORDER_PLANNED;
	SCOPED(partition_release)
	struct partition all =
		partition_flat(network->world, ordered ? plan->schedule.phase[0].ranks : NULL);
	SCOPED_FREE size_t *samples = xcalloc((size_t)network->world, sizeof(*samples));
	struct group world = { .ranks = all.ranks, .count = network->world };
	struct sync_env env = { .world = &world,
				.plan = plan,
				.links = network->links,
				.host_of = network->host_of,
				.count = network->count,
				.seed = job->params.seed,
				.samples = job->shard.kind == SHARD_IID ? NULL : samples };
	struct pattern pattern = { xasprintf("%s, %s", strategy->entry.name,
					     strategy->entry.summary) };

	if (strategy->planning.pattern)
		strategy->planning.pattern(job->sync.params, &env, &pattern);
	else if (strategy->async && !strategy->lockstep)
		pattern_add_text(&pattern, 0, "each rank at its own pace");
	else if (plan && plan->kind == PLAN_HIERARCHICAL && params.allreduce == COLL_HIERARCHICAL)
		add_plan(&pattern, plan);
	else
		pattern_add_groups(&pattern, 1, &all);
	pattern.keeps_order = strategy->only_sums && !ordered && params.allreduce <= COLL_RING;
	return pattern;
}

struct pattern job_pattern_chosen(const struct job *job, const struct choice *choice,
				  const struct compress_network *network)
{
	const struct plan *plan = choice->plan.schedule.phases ? &choice->plan : NULL;
	bool has_all = !choice->keeps && (!plan || plan->schedule.world == network->world);
	struct pattern pattern = { 0 };
	struct job chosen;

	if (job_chosen(&chosen, job, choice->settings, IGNORE_ERROR) == 0 && has_all) {
		if (choice_has_order(choice))
			chosen.sync_params.order = SYNC_ORDER_PLANNED;
		pattern = job_pattern(&chosen, plan, network);
	}
	job_chosen_release(&chosen);
	pattern.keeps_order = false;
	free(pattern.title);
	pattern.title = xasprintf("%s, chosen by --auto", choice->summary);
	return pattern;
}

struct pattern job_pattern_planned(const struct plan *plan)
{
	struct pattern pattern = { xstrdup(plan->kind == PLAN_DS_SYNC ? "ds_sync" : "bsp") };

	add_plan(&pattern, plan);
	return pattern;
}
