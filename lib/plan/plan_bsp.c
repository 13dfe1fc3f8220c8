/* Candidates for bsp: allreduce algorithms on several orders of the ranks. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/links/flow.h"
#include "lib/links/sharing.h"
#include "lib/plan/plan_draft.h"
#include "lib/plan/spanning_tree.h"

/* An allreduce algorithm of bsp. */
struct way {
	enum plan_kind kind;
	struct cost (*cost)(const struct cost_env *env, const struct partition *partition);
	bool compressed;
	const char *suffix; /* suffix of the plan's name */
};
static struct cost cost_chosen(const struct cost_env *env, const struct partition *partition)
{
	return cost_opaque(env, partition, COST_CHOSEN);
}

static struct cost cost_spanning(const struct cost_env *env, const struct partition *all)
{
	SCOPED_FREE int *parents = spanning_tree_new(env, all->ranks);

	return cost_spanning_tree(env, parents);
}

enum { RING, DIRECT, FLAT, HALVING_DOUBLING, TREE, HIERARCHICAL, SPANNING, OPAQUE, ACROSS };
static const struct way ways[] = {
	[RING] = { PLAN_RING, cost_ring, false, "" },
	[DIRECT] = { PLAN_DIRECT, cost_direct, false, "" },
	[FLAT] = { PLAN_FLAT, cost_flat, false, "" },
	[HALVING_DOUBLING] = { PLAN_HALVING_DOUBLING, cost_halving_doubling, false, "" },
	[TREE] = { PLAN_TREE, cost_tree, false, "" },
	[HIERARCHICAL] = { PLAN_HIERARCHICAL, cost_hierarchical, false, "" },
	[SPANNING] = { PLAN_SPANNING_TREE, cost_spanning, false, "" },
	[OPAQUE] = { PLAN_RING, cost_chosen, true, ", compressed" },
	[ACROSS] = { PLAN_HIERARCHICAL, cost_across, true, ", compressed across" },
};

static int batches_of(const struct plan_draft *draft, const struct way *way)
{
	return cost_batches(&draft->cost, way->compressed, draft->env->buckets,
			    draft->env->bucket_bytes);
}

/* Cost of a step, whose batches of buckets are exchanged one after the other. */
static struct cost step_cost(const struct plan_draft *draft, const struct way *way,
			     const struct partition *groups, bool brief)
{
	struct cost_env env = draft->cost;
	int batches = batches_of(draft, way);
	struct cost cost;

	env.brief = brief;
	env.bytes /= batches;
	cost = way->cost(&env, groups);
	cost.seconds *= batches;
	cost.latency_s *= batches;
	cost.bytes_sent *= batches;
	cost.codec_s *= batches;
	return cost;
}

static bool is_automatic(const struct plan_draft *draft, const struct way *way)
{
	static const int chosen[] = {
		[COLL_RING] = RING, [COLL_DIRECT] = DIRECT, [COLL_FLAT] = FLAT
	};

	if (way->compressed || way->kind > PLAN_FLAT)
		return way == &ways[OPAQUE];
	return way == &ways[chosen[cost_choose(&draft->cost.measured, draft->env->world,
					       draft->cost.bytes / batches_of(draft, way))]];
}

/* Takes ownership of the schedule; `of` becomes part of the plan's name. */
static struct plan plan_of(const struct plan_draft *draft, const struct way *way,
			   struct schedule schedule, const char *of)
{
	struct cost cost = step_cost(draft, way, &schedule.phase[0], false);
	double last_batch_s = draft->env->buckets > 0 ? cost.seconds / batches_of(draft, way) : 0;
	double exposed =
		fmax(plan_exposed(draft, cost.seconds, draft->env->bsp_overlap), last_batch_s);

	return (struct plan){ .kind = way->kind,
			      .compressed = way->compressed,
			      .automatic = is_automatic(draft, way),
			      .name = xasprintf("%s, %s%s", plan_kind_name(way->kind), of,
						way->suffix),
			      .schedule = schedule,
			      .step_s = draft->compute_s + cost.codec_s + exposed,
			      .codec_s = cost.codec_s,
			      .compute_s = draft->compute_s,
			      .comm_s = cost.seconds,
			      .tail_s = last_batch_s,
			      .exact_after = 1,
			      .contraction_per_s = INFINITY,
			      .bytes_sent = cost.bytes_sent,
			      .bottleneck = plan_bottleneck(&draft->cost, &cost) };
}

/* Also adds the given order, which a recipe may ask for. It replaces an order with equal costs. */
static void add_ordered(struct plan_draft *draft, const struct way *way,
			const struct plan_order *order)
{
	int world = draft->env->world;
	struct plan_draft unordered = *draft;
	struct plan given;

	unordered.cost.measured = draft->given_network;
	given = plan_of(&unordered, way, schedule_flat(world, NULL), draft->given.name);
	if (!plan_orders_equal(draft, order, &draft->given)) {
		struct plan plan =
			plan_of(draft, way, schedule_flat(world, order->ranks), order->name);

		given.on_request = plan.automatic != given.automatic ||
				   fabs(plan.comm_s - given.comm_s) > 1e-9 * plan.comm_s;
		if (given.on_request)
			plan_list_add(draft->out, &plan);
		else
			plan_release(&plan);
	}
	plan_list_add(draft->out, &given);
}

static double seconds_of(const struct plan_draft *draft, const struct way *way,
			 const struct partition *groups)
{
	struct cost cost = step_cost(draft, way, groups, true);

	return cost.seconds + cost.codec_s;
}

/* Adds the algorithm in its best order. */
static void add_rounds(struct plan_draft *draft, const struct way *way)
{
	double least = INFINITY;
	size_t best = ORDER_MAJOR;

	for (size_t o = 0; o < ORDERS; o++) {
		struct partition all = { draft->orders[o].ranks, (int[]){ draft->env->world }, 1 };
		double seconds;

		if (!all.ranks)
			continue;
		seconds = seconds_of(draft, way, &all);
		if (seconds < least) {
			least = seconds;
			best = o;
		}
	}
	add_ordered(draft, way, &draft->orders[best]);
}

/* Takes ownership of the groups. */
static void add_grouped(struct plan_draft *draft, const struct way *way, struct partition groups,
			const char *of)
{
	struct schedule schedule = schedule_new(draft->env->world, 1);
	struct plan plan;

	schedule.phase[0] = groups;
	plan = plan_of(draft, way, schedule, of);
	plan_list_add(draft->out, &plan);
}

/* Adds hosts and racks as groups, and groups cut from the best ring, in their best size, if that is
 * faster. */
static void add_groups(struct plan_draft *draft, const struct way *way)
{
	int world = draft->env->world, best = 0;
	const int *ring = draft->orders[ORDER_BEST].ranks;
	double least = INFINITY;
	const struct plan_layout *layout = &draft->layout;
	char of[64];

	for (int i = 0; i < layout->divisions; i++) {
		struct partition groups;

		partition_copy(&groups, &layout->division[i]);
		least = fmin(least, seconds_of(draft, way, &groups) / PLAN_TIE);
		snprintf(of, sizeof(of), "%d %s", groups.groups,
			 groups.groups == layout->host.groups ? "hosts" : "racks");
		add_grouped(draft, way, groups, of);
	}
	for (int size = 2; size <= world / 2; size++) {
		struct partition groups;
		double seconds;

		if (world % size != 0)
			continue;
		groups = partition_cut(world, ring, world / size);
		seconds = seconds_of(draft, way, &groups);
		if (seconds < least) {
			least = seconds;
			best = size;
		}
		partition_release(&groups);
	}
	if (best == 0)
		return;
	snprintf(of, sizeof(of), "groups of %d", best);
	add_grouped(draft, way, partition_cut(world, ring, world / best), of);
}

/* The order of the best ring remains for the other collectives. */
static void add_spanning_tree(struct plan_draft *draft)
{
	const struct plan_order *order = &draft->orders[ORDER_BEST];
	const struct way *way = &ways[SPANNING];
	struct cost_env batch = draft->cost;
	struct plan plan =
		plan_of(draft, way, schedule_flat(batch.world, order->ranks), order->name);

	batch.bytes /= batches_of(draft, way);
	plan.parents = spanning_tree_new(&batch, order->ranks);
	plan_list_add(draft->out, &plan);
}

/* A tree concentrates traffic where it sees no shared link, and an unfinished probe may have missed
 * one. */
static void add_cautious_tree(const struct plan_draft *draft)
{
	SCOPED(links_release) struct links shared = { 0 };
	struct plan_draft cautious = *draft;

	links_copy(&shared, &draft->links);
	sharing_assume(&shared);
	cautious.cost.links = &shared;
	cautious.cost.net = flow_net_new(&shared);
	add_spanning_tree(&cautious);
	flow_net_free(cautious.cost.net);
}

void plan_add_bsp(struct plan_draft *draft, bool compressed)
{
	const struct plan_order *best = &draft->orders[ORDER_BEST];

	add_ordered(draft, &ways[compressed ? OPAQUE : RING], best);
	if (draft->env->world > 1 && !compressed)
		add_ordered(draft, &ways[FLAT], best);
	if (draft->env->world <= 2)
		return;
	if (!compressed) {
		add_ordered(draft, &ways[DIRECT], best);
		add_rounds(draft, &ways[HALVING_DOUBLING]);
		add_rounds(draft, &ways[TREE]);
	}
	if (!compressed && draft->env->world <= SPANNING_TREE_RANKS) {
		if (draft->links.incomplete)
			add_cautious_tree(draft);
		else
			add_spanning_tree(draft);
	}
	add_groups(draft, &ways[compressed ? ACROSS : HIERARCHICAL]);
}
