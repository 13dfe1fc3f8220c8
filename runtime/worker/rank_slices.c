/* The groups and the plan of a rank that carries a slice of a script's model. */
#include "runtime/worker/rank_slices.h"

#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/compress/core/compress.h"
#include "runtime/job/job.h"
#include "runtime/job/job_network.h"
#include "runtime/transport/transport.h"

/* A scheme may have options for each rank, or a privacy budget for each message. */
bool rank_slices_allowed(const struct job *job, int hosts)
{
	const struct part *scheme;
	struct error ignored;

	for (size_t i = 0; (scheme = job_scheme_at(job, i)); i++)
		if (PART_AS(scheme, struct compressor)->spent)
			return false;
	return job_strategy(job)->in_slices && job_network_check(job, (size_t)hosts, &ignored) == 0;
}

/* Each host joins the group of its rank in `members`. */
static void narrow_groups(struct plan *out, const struct partition *groups,
			  const struct group *members)
{
	struct partition *narrow;
	const int *at = groups->ranks;
	int filled = 0;

	out->kind = PLAN_HIERARCHICAL;
	out->schedule = schedule_new(members->count, 1);
	narrow = out->schedule.phase;
	narrow->ranks = xcalloc((size_t)members->count, sizeof(*narrow->ranks));
	narrow->sizes = xcalloc((size_t)members->count, sizeof(*narrow->sizes));
	PARTITION_GROUPS (groups, g, at) {
		int begin = filled;

		for (int i = 0; i < groups->sizes[g]; i++)
			if (group_index(members, at[i]) >= 0)
				narrow->ranks[filled++] = group_index(members, at[i]);
		if (filled > begin)
			narrow->sizes[narrow->groups++] = filled - begin;
	}
}

/* Omits a schedule of changing groups, which might not connect the members. */
static void narrow_plan(struct rank_plan *out, const struct rank_plan *plan,
			const struct group *members)
{
	*out = (struct rank_plan){ .links = plan->links,
				   .host_of = xcalloc((size_t)members->count, sizeof(int)),
				   .world = members->count,
				   .choices.count = plan->choices.count,
				   .replays = plan->replays };
	for (int i = 0; i < members->count; i++)
		out->host_of[i] = plan->host_of[members->ranks[i]];
	out->choices.entries = xcalloc(plan->choices.count, sizeof(struct choice));
	for (size_t i = 0; i < plan->choices.count; i++) {
		struct choice *choice = &out->choices.entries[i];

		*choice = plan->choices.entries[i];
		choice->world = choice->world == plan->world ? members->count : 0;
	}
	if (plan->plan.kind == PLAN_HIERARCHICAL)
		narrow_groups(&out->plan, plan->plan.schedule.phase, members);
}

static double *shares_of(const struct partition *hosts, int world)
{
	double *share = xcalloc((size_t)hosts->groups, sizeof(*share));
	bool equal = true;

	for (int host = 0; host < hosts->groups; host++) {
		share[host] = hosts->sizes[host] / (double)world;
		equal &= hosts->sizes[host] == hosts->sizes[0];
	}
	if (equal)
		free(share);
	return equal ? NULL : share;
}

void rank_slices_init(struct rank_slices *slices, struct net *all, const struct partition *hosts,
		      int count, const struct rank_plan *plan)
{
	int carriers = count * hosts->groups, *ranks = xcalloc((size_t)carriers + 1, sizeof(int));
	struct group members = { .ranks = ranks + carriers, .count = 1 }, here;
	const int *at = hosts->ranks;

	PARTITION_GROUPS (hosts, host, at)
		for (int slice = 0; slice < count; slice++)
			ranks[slice * hosts->groups + host] = at[slice];
	ranks[carriers] = net_rank(all);
	slices->ranks = ranks;
	slices->carriers = (struct group){ .ranks = ranks, .count = carriers };
	slices->carriers.index = group_index(&slices->carriers, net_rank(all));
	slices->index = partition_group(hosts, net_rank(all), &here.ranks, &here.count);
	if (slices->index < count) {
		members.ranks = ranks + slices->index * hosts->groups;
		members.count = hosts->groups;
		slices->share = shares_of(hosts, net_world(all));
	}
	slices->net = net_subset(all, members.ranks, members.count);
	if (plan)
		narrow_plan(&slices->plan, plan, &members);
}

void rank_slices_release(struct rank_slices *slices)
{
	net_close(slices->net);
	schedule_release(&slices->plan.plan.schedule);
	free(slices->plan.choices.entries);
	free(slices->plan.host_of);
	free(slices->share);
	free(slices->ranks);
	*slices = (struct rank_slices){ 0 };
}
