/* The parts with which a rank communicates: its groups, exchange and strategy. */
#include "runtime/worker/rank_parts.h"

#include <stdlib.h>

#include "lib/base/memory.h"
#include "lib/protocol/control.h"
#include "lib/protocol/rank_plan.h"
#include "runtime/compress/core/compress.h"
#include "runtime/exchange/exchange.h"
#include "runtime/job/backend.h"
#include "runtime/job/job_network.h"
#include "runtime/job/version1.h"
#include "runtime/worker/rank.h"

enum { PLANNED_WORLD = 1 }; /* group id; group 0 has the ranks in order of numbers */

void parts_build_groups(struct rank *rank, struct parts *parts)
{
	const struct rank_plan *rank_plan = rank->env->rank_plan;
	int world = (int)rank->env->plan->world, own = (int)rank->rank;
	const struct partition *first = rank_plan ? &rank_plan->plan.schedule.phase[0] : NULL;

	parts->ranks = xcalloc((size_t)world, sizeof(*parts->ranks));
	parts->cost = coll_cost_default;
	parts->loop.world = parts->world = group_world(parts->ranks, world, own);
	if (rank_plan && rank->env->job->sync_params.order == SYNC_ORDER_PLANNED) {
		parts->world = (struct group){ .ranks = first->ranks, .count = world };
		parts->world.id = PLANNED_WORLD;
		parts->world.index = group_index(&parts->world, own);
	}
	group_by_host(&parts->by_host, &parts->world, parts->net);
	parts->by_part = coll_parts_new(
		rank_plan && rank_plan->plan.kind == PLAN_HIERARCHICAL ? first : &parts->by_host);
	parts->world.parts = parts->by_part;
	parts->world.cost = &parts->cost; /* measured later; subgroups copy the pointer */
}

void parts_take_planned_cost(const struct rank_plan *rank_plan, struct coll_cost *cost)
{
	if (!rank_plan || rank_plan->plan.network.alpha_s == 0)
		return;
	cost->alpha_s = rank_plan->plan.network.alpha_s;
	cost->beta_s = rank_plan->plan.network.beta_s;
	cost->ring_beta_s = rank_plan->plan.network.ring_beta_s;
	cost->message_s = coll_cost_default.message_s;
}

static struct exchange *build_exchange(struct rank *rank, struct parts *parts)
{
	const struct job *job = rank->env->job;
	const struct loop *loop = &parts->loop;
	struct exchange_env env = { .net = parts->net,
				    .params = parts->backend->exchange ? *parts->backend->exchange
								       : job->exchange_params,
				    .algorithm = (enum coll_algorithm)job->sync_params.allreduce,
				    .count = model_count(loop->backend->model),
				    .differences = sync_sends_deltas(
					    PART_AS(&job->sync, struct sync_strategy)),
				    .coder = { .compressor = &job->compressor,
					       .ties_up = job->params.version == 1,
					       .rules = &job->compress_rules,
					       .seed = job->params.seed,
					       .steps = loop->steps } };

	env.coder.network =
		job_network(job, rank->env->rank_plan, net_world(parts->net), env.count);
	env.coder.spans = parts->spans = job_spans(loop->backend->model, &env.coder.span_count);
	return exchange_new(&env);
}

/* Version 1 of the defaults weighted ranks equally in some strategies, and left momentum to each
 * rank. */
static void add_slots(struct parts *parts, const struct job *job, struct sync_env *env)
{
	const struct backend *backend = parts->backend;
	const char *name;

	if (job->params.version == 1 && !version1_weighs_ranks(&job->sync))
		env->samples = NULL;
	env->slot_count = backend_slots(backend);
	env->slots = parts->slots = xcalloc(env->slot_count, sizeof(*parts->slots));
	for (size_t i = 0; i < env->slot_count; i++)
		parts->slots[i] = backend->ops->slot(backend, i, &name);
	if (job->params.version > 1 && env->samples)
		env->velocity = backend->velocity;
}

int parts_build_sync(struct rank *rank, struct parts *parts, const struct sync_budget *budget,
		     struct error *err)
{
	const struct job *job = rank->env->job;
	const struct rank_plan *rank_plan = rank->env->rank_plan;
	struct loop *loop = &parts->loop;
	struct sync_env env = { .net = parts->net,
				.world = &parts->world,
				.plan = rank_plan ? &rank_plan->plan : NULL,
				.links = rank_plan ? &rank_plan->links : NULL,
				.host_of = rank_plan ? rank_plan->host_of : NULL,
				.count = model_count(loop->backend->model),
				.seed = job->params.seed,
				.share = parts->shares.part,
				.samples = loop->backend->shard ? shard_sizes(loop->backend->shard)
								: NULL,
				.budget = *budget,
				.rate = loop_rate,
				.loss = loop_loss,
				.loss_arg = loop };

	struct backend_peers peers = { .net = parts->net,
				       .world = &parts->world,
				       .by_host = &parts->by_host };

	loop->net = parts->net;
	if (loop->backend->ops->join &&
	    loop->backend->ops->join(loop->backend, &peers, &env.summing, err) < 0)
		return -1;
	add_slots(parts, job, &env);
	env.exchange = parts->exchange = build_exchange(rank, parts);
	if (sync_new(&loop->sync, &job->sync, &job->sync_params, &env, err) < 0)
		return -1;
	loop->parts = (struct checkpoint_parts){
		.backend = loop->backend,
		.sync = loop->sync,
		.exchange = parts->exchange,
		.shares = parts->shares.samples,
		.world = parts->shares.world,
		.replicated = PART_AS(&job->sync, struct sync_strategy)->replicated,
	};
	loop->sender.pieces = (struct checkpoint_pieces){ .net = parts->net,
							  .world = &loop->world,
							  .local = !rank->env->plan->cache_dir[0] };
	loop->metrics = (struct metrics){ .outbox = rank->env->outbox,
					  .net = parts->net,
					  .sync = loop->sync,
					  .exchange = parts->exchange,
					  .rank = rank->rank,
					  .loss_scale = loop->backend->loss_scale };
	return 0;
}

void parts_release(struct parts *parts)
{
	struct loop *loop = &parts->loop;

	checkpoint_sender_end(&loop->sender);
	sync_free(loop->sync);
	exchange_free(parts->exchange);
	free(parts->spans);
	net_close(parts->net);
	backend_free(parts->backend);
	free(parts->slots);
	shares_release(&parts->shares);
	coll_parts_free(parts->by_part);
	partition_release(&parts->by_host);
	free(parts->ranks);
}
