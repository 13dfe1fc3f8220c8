/* The groups and the plan of a rank that carries a slice of a script's model. */
#include "runtime/worker/rank_slices.h"

#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/compress/core/compress.h"
#include "runtime/job/conflicts.h"
#include "runtime/job/job.h"
#include "runtime/job/job_network.h"
#include "runtime/transport/transport.h"

static bool has_private_scheme(const struct job *job)
{
	return job_features(job) & FEATURE(PRIVATE_SCHEME);
}

/* A scheme may have options for each rank, or a privacy budget for each message. */
bool rank_slices_allowed(const struct job *job, int hosts)
{
	const struct sync_strategy *strategy = job_strategy(job);

	return strategy->in_slices && (job->sync_params.by_host || strategy->only_sums) &&
	       !has_private_scheme(job) && !sync_wants_groups(&job->sync) &&
	       job_network_check(job, (size_t)hosts, IGNORE_ERROR) == 0;
}

int rank_slices_check_shards(const struct job *job, int replicas, struct error *err)
{
	const char *why = job_strategy(job)->async ? "it is asynchronous"
			  : sync_wants_groups(&job->sync)
				  ? "its groups are planned for whole models"
			  : has_private_scheme(job) ? "its privacy budget assumes whole gradients"
						    : NULL;

	if (why)
		return error_set(
			err,
			"cannot use sync=%s with compress=%s for an FSDP model, because %s; "
			"use --auto, or bsp, local_sgd or diloco",
			job_strategy(job)->entry.name, job_scheme(job), why);
	return job_network_check(job, (size_t)replicas, err);
}

/* Omits the groups of the plan, which are made of ranks. */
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
}

static double *shares_of(const struct partition *hosts, int world)
{
	SCOPED_FREE double *share = xcalloc((size_t)hosts->groups, sizeof(*share));
	bool equal = true;

	for (int host = 0; host < hosts->groups; host++) {
		share[host] = hosts->sizes[host] / (double)world;
		equal &= hosts->sizes[host] == hosts->sizes[0];
	}
	return equal ? NULL : TAKE(share);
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

/* Numbers the remaining ranks by their index in `members`. */
static void narrow_partition(struct partition *out, const struct partition *whole, const char *lost,
			     const struct group *members)
{
	const int *at = whole->ranks;
	int kept = 0;

	out->groups = 0;
	PARTITION_GROUPS (whole, g, at) {
		int first = kept;

		for (int i = 0; i < whole->sizes[g]; i++)
			if (!lost[at[i]])
				out->ranks[kept++] = group_index(members, at[i]);
		if (kept > first)
			out->sizes[out->groups++] = kept - first;
	}
}

void rank_slices_drop(struct rank_slices *slices, struct net *all, const char *lost, int count,
		      const struct rank_plan *plan)
{
	SCOPED(partition_release) struct partition left = partition_blocks(net_world(all), count);
	struct schedule *schedule = &slices->plan.plan.schedule;
	int kept = 0;

	for (int rank = 0; rank < net_world(all); rank++)
		if (!lost[rank])
			left.ranks[kept++] = rank;
	left.groups = kept / count;
	rank_slices_release(slices);
	rank_slices_init(slices, all, &left, count, plan);
	slices->plan.replays = false;
	for (size_t i = 0; i < slices->plan.choices.count; i++) { /* `--auto` decides again */
		slices->plan.choices.entries[i].world = 0;
		slices->plan.choices.entries[i].keeps = NULL;
	}
	/* Groups that change from step to step might no longer connect all ranks. */
	if (!plan || !plan->plan.schedule.phases || count > 1 ||
	    (plan->plan.kind == PLAN_DS_SYNC && !plan->plan.islands))
		return;
	plan_copy(&slices->plan.plan, &plan->plan);
	free(TAKE(slices->plan.plan.parents)); /* the loss may have cut the tree */
	schedule->world = kept;
	for (int i = 0; i < schedule->phases; i++)
		narrow_partition(&schedule->phase[i], &plan->plan.schedule.phase[i], lost,
				 &slices->carriers);
}

void rank_slices_release(struct rank_slices *slices)
{
	net_close(slices->net);
	plan_release(&slices->plan.plan);
	free(slices->plan.choices.entries);
	free(slices->plan.host_of);
	free(slices->share);
	free(slices->ranks);
	*slices = (struct rank_slices){ 0 };
}
