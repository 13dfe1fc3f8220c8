/* The parts with which a rank communicates: its groups, exchange and strategy. */
#include "runtime/worker/rank_parts.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/slice.h"
#include "lib/plan/choice.h"
#include "lib/protocol/control.h"
#include "lib/protocol/rank_plan.h"
#include "lib/system/clock.h"
#include "runtime/coll/coll_measure.h"
#include "runtime/compress/core/compress.h"
#include "runtime/device/thread_pool.h"
#include "runtime/exchange/exchange.h"
#include "runtime/job/backend.h"
#include "runtime/job/job.h"
#include "runtime/job/job_auto.h"
#include "runtime/job/job_head.h"
#include "runtime/job/job_model.h"
#include "runtime/job/job_network.h"
#include "runtime/job/job_privacy.h"
#include "runtime/job/version1.h"
#include "runtime/train/controller.h"
#include "runtime/train/ranges.h"
#include "runtime/train/sketcher.h"
#include "runtime/worker/rank.h"
#include "runtime/worker/rank_replan.h"

/* Returns the plan in force for all ranks, or NULL. */
static const struct rank_plan *whole_plan(const struct rank *rank, const struct parts *parts)
{
	return parts->current.plan.schedule.phases ? &parts->current : rank->env->rank_plan;
}

static const struct rank_plan *plan_of(const struct rank *rank, const struct parts *parts)
{
	return parts->slices.plan.world ? &parts->slices.plan : whole_plan(rank, parts);
}

static struct sync_params planned_params(const struct job *job, const struct rank_plan *rank_plan)
{
	return job_follow_plan(job, rank_plan ? &rank_plan->plan : NULL);
}

/* Sets parts->world from loop.world and the plan. */
static void order_replicas(const struct rank *rank, struct parts *parts)
{
	const struct rank_plan *rank_plan = plan_of(rank, parts);
	const struct partition *first = rank_plan ? rank_plan->plan.schedule.phase : NULL;

	coll_parts_free(parts->by_part);
	partition_release(&parts->by_host);
	parts->world = parts->loop.world;
	if (first && planned_params(rank->env->job, rank_plan).order == SYNC_ORDER_PLANNED)
		group_reorder(&parts->world, first->ranks);
	group_by_host(&parts->by_host, &parts->world, parts->net);
	parts->by_part = coll_parts_new(
		rank_plan && rank_plan->plan.kind == PLAN_HIERARCHICAL ? first : &parts->by_host);
	parts->world.parts = parts->by_part;
	parts->world.parents = rank_plan ? rank_plan->plan.parents : NULL;
	parts->world.cost = &parts->cost; /* measured later; subgroups copy the pointer */
}

static void group_replicas(const struct rank *rank, struct parts *parts)
{
	int world = net_world(parts->net), own = net_rank(parts->net);

	free(parts->ranks);
	parts->ranks = xcalloc((size_t)world, sizeof(*parts->ranks));
	parts->cost = coll_cost_default;
	parts->loop.world = group_world(parts->ranks, world, own);
	order_replicas(rank, parts);
}

void parts_build_groups(struct rank *rank, struct parts *parts)
{
	rank_mesh_init(&parts->mesh, rank->env->job, parts->all);
	parts->net = parts->mesh.replicas;
	parts->loop.all = parts->all;
	parts->loop.everyone = parts->mesh.everyone;
	group_replicas(rank, parts);
}

void parts_narrow_groups(struct rank *rank, struct parts *parts)
{
	struct coll_cost cost = parts->cost;

	parts->net = parts->slices.net;
	group_replicas(rank, parts);
	parts->cost = cost;
}

void parts_take_planned_cost(const struct rank_plan *rank_plan, struct coll_cost *cost)
{
	if (!rank_plan || rank_plan->plan.network.beta_s == 0)
		return;
	if (rank_plan->plan.network.alpha_s < COST_KNOWN_S && cost->alpha_s >= COLL_DOUBTFUL_S)
		return; /* the links omit their delays */
	cost->alpha_s = rank_plan->plan.network.alpha_s;
	cost->beta_s = rank_plan->plan.network.beta_s;
	cost->ring_beta_s = rank_plan->plan.network.ring_beta_s;
	cost->message_s = coll_cost_default.message_s;
}

static struct exchange *build_exchange(struct rank *rank, struct parts *parts,
				       const struct job *job)
{
	const struct loop *loop = &parts->loop;
	struct sync_params params = planned_params(job, plan_of(rank, parts));
	struct exchange_env env = { .net = parts->net,
				    .params = job->exchange_params,
				    .algorithm = (enum coll_algorithm)params.allreduce,
				    .count = model_count(loop->backend->model),
				    .differences = sync_sends_deltas(job_strategy(job)),
				    .coder = { .compressor = &job->compressor,
					       .updates = sync_targets_updates(job_strategy(job)),
					       .ties_up = job->params.version == 1,
					       .rules = &job->compress_rules,
					       .seed = job->params.seed,
					       .steps = loop->steps } };

	env.coder.network =
		job_network(job, plan_of(rank, parts), net_world(parts->net), env.count);
	env.coder.schedule = (struct compress_schedule){ loop_rate, &parts->loop };
	env.threads = thread_pool_size(job->params.threads,
				       rank_count_local(rank, (uint32_t)net_world(parts->all)));
	env.coder.spans = parts->spans;
	env.coder.span_count = parts->span_count;
	return exchange_new(&env);
}

/* Version 1 of the defaults weighted ranks equally in some strategies, and left momentum to each
 * rank. */
static void add_slots(struct parts *parts, const struct job *job, struct sync_env *env)
{
	const struct backend *backend = parts->backend;

	if (job->params.version == 1 && !version1_weighs_ranks(&job->sync))
		env->samples = NULL;
	env->slot_count = backend_slots(backend);
	env->slots = parts->slots = xcalloc(env->slot_count, sizeof(*parts->slots));
	for (size_t i = 0; i < env->slot_count; i++)
		parts->slots[i] = backend_slot(backend, i);
	if (job->params.version > 1 && env->samples)
		env->velocity = backend->velocity;
}

static int add_head(struct rank *rank, struct parts *parts, struct error *err)
{
	struct sync_head *head = &parts->sync_env.head;

	if (job_head(rank->env->job, parts->backend->model, head, err) < 0)
		return -1;
	if (head->classes == 0)
		return 0;
	parts->label_counts =
		job_count_labels(rank->env->train, parts->backend->shard, head->classes);
	head->label_counts = parts->label_counts;
	return 0;
}

/* A decision of --auto, as this rank applies it. */
struct rank_choice {
	struct job job;	    /* with the chosen strategy and scheme */
	struct plan plan;   /* without phases if there are no groups */
	struct group world; /* has the plan's islands as its parts, if there are any */
	struct coll_parts *islands;
	double *share;	     /* [world] fractions of the batch; NULL: equal */
	size_t first, count; /* this rank's samples in a batch; count 0: they never change */
};

static int take_shares(struct rank_choice *chosen, const size_t *shares, const struct job *job,
		       struct error *err)
{
	size_t world = (size_t)chosen->world.count, batch = job->params.batch, sum = 0;
	size_t most = job_changes_shares(job) ? job_rank_batch(job, world) : 0;

	chosen->share = xcalloc(world, sizeof(*chosen->share));
	for (size_t rank = 0; rank < world; sum += shares[rank++]) {
		if (shares[rank] == 0 || shares[rank] > most)
			return error_set(err,
					 "decision: rank %zu cannot take %zu samples of a batch",
					 rank, shares[rank]);
		chosen->share[rank] = (double)shares[rank] / (double)batch;
		if ((int)rank == chosen->world.index) {
			chosen->first = sum;
			chosen->count = shares[rank];
		}
	}
	return sum == batch ? 0
			    : error_set(err,
					"decision: the batch shares add up to %zu, but train.batch "
					"is %zu",
					sum, batch);
}

static void rank_choice_free(struct rank_choice *chosen)
{
	if (!chosen)
		return;
	job_chosen_release(&chosen->job);
	coll_parts_free(chosen->islands);
	plan_release(&chosen->plan);
	free(chosen->share);
	free(chosen);
}

/* `choice` may be NULL for plain bsp. Borrows `job` and the contents of `world`. */
static struct rank_choice *rank_choice_new(const struct choice *choice, const struct job *job,
					   const struct group *world, struct error *err)
{
	struct rank_choice *chosen = xcalloc(1, sizeof(*chosen));
	const char *settings = choice ? choice->settings : "sync=bsp compress=none";

	chosen->world = *world;
	if (job_changes_shares(job))
		chosen->first = slice_start(job->params.batch, (size_t)world->count,
					    (size_t)world->index, &chosen->count);
	if (job_chosen(&chosen->job, job, settings, err) < 0 ||
	    (choice && choice->shares && take_shares(chosen, choice->shares, job, err) < 0)) {
		rank_choice_free(chosen);
		return NULL;
	}
	if (!choice || choice->plan.schedule.world != world->count)
		return chosen;
	plan_copy(&chosen->plan, &choice->plan);
	if (choice_has_order(choice))
		group_reorder(&chosen->world, chosen->plan.schedule.phase[0].ranks);
	if (chosen->plan.kind == PLAN_HIERARCHICAL)
		chosen->world.parts = chosen->islands =
			coll_parts_new(&chosen->plan.schedule.phase[0]);
	return chosen;
}

/* On long paths, the ranks have timed a ring in the given order, which a decision may replace. */
static void take_chosen_ring(struct parts *parts)
{
	const struct cost_measured *network = &parts->chosen->plan.network;

	if (network->alpha_s > 0 && parts->cost.ring_beta_s > 0)
		parts->cost.ring_beta_s =
			parts->cost.beta_s * network->ring_beta_s / network->beta_s;
}

static void take_choice(struct parts *parts, const struct rank_choice *chosen, struct sync_env *env)
{
	struct loop *loop = &parts->loop;

	env->world = &chosen->world;
	env->plan = chosen->plan.schedule.phases ? &chosen->plan : NULL;
	env->links = NULL;
	env->switches = true;
	take_chosen_ring(parts);
	if (chosen->count == 0)
		return;
	env->share = chosen->share;
	loop->backend->ops->share(loop->backend, chosen->first, chosen->count);
	loop->fault.share = (double)chosen->count / (double)chosen->job.params.batch;
	loop->fault.load = chosen->share ? loop->fault.share * chosen->world.count : 1;
}

static const struct job *current_job(const struct parts *parts)
{
	if (parts->chosen)
		return &parts->chosen->job;
	return parts->backend->job ? parts->backend->job : parts->rank->env->job;
}

/* Builds the exchange and the strategy, or replaces them. If env.exchange is set, the new exchange
 * gets its state. */
static int build_strategy(struct parts *parts, struct sync_env env, struct error *err)
{
	const struct job *job = current_job(parts);
	struct exchange *before = parts->exchange;
	struct loop *loop = &parts->loop;
	int status;

	if (parts->chosen)
		take_choice(parts, parts->chosen, &env);
	parts->exchange = build_exchange(parts->rank, parts, job);
	if (env.exchange)
		exchange_copy_state(parts->exchange, env.exchange);
	env.exchange = parts->exchange;
	if (before)
		exchange_continue(parts->exchange, before);
	if (before && !loop->sync && exchange_residual(env.exchange)) /* a rank was lost */
		memcpy(exchange_residual(env.exchange), exchange_residual(before),
		       env.count * sizeof(float));
	status = loop->sync ? sync_replace(loop->sync, &job->sync, &job->sync_params, &env, err)
			    : sync_new(&loop->sync, &job->sync, &job->sync_params, &env, err);
	exchange_free(before);
	if (status == 0 && job->data.entry) /* a script may still read its gradient */
		sync_lend_scratch(loop->sync, loop->backend->grad);
	sketcher_free(loop->sketcher);
	loop->sketcher =
		status < 0 ? NULL : sketcher_new(job, loop->backend, loop->sync, env.world->count);
	loop->metrics.exchange = loop->parts.exchange = parts->exchange;
	/* The optimizers of a script's ranks may differ, because of an earlier strategy. */
	loop->parts.replicated =
		job_strategy(job)->replicated && (!parts->chosen || job->data.entry);
	loop->parts.confidential = job_strategy(job)->published;
	return status;
}

static int rebuild(void *arg, const struct choice *choice, struct error *err)
{
	struct parts *parts = arg;
	struct rank_choice *before = parts->chosen;
	struct rank_choice *next =
		rank_choice_new(choice, parts->rank->env->job, &parts->world, err);
	struct sync_env env = parts->sync_env;
	int status;

	if (!next)
		return -1;
	parts->chosen = next;
	env.common = parts->backend->weight;
	env.budget.first = choice->step;
	status = build_strategy(parts, env, err);
	rank_choice_free(before);
	return status;
}

int parts_reset_sync(void *arg, struct error *err)
{
	struct parts *parts = arg;
	struct sync_env env = parts->sync_env;

	env.common = parts->backend->weight;
	return build_strategy(parts, env, err);
}

/* Compressed sums only change their order, so the strategy and its residuals stay. The errors of
 * compressed averages are in the weights. */
static int replace_plan(void *arg, const struct choice *choice, struct error *err)
{
	struct parts *parts = arg;
	SCOPED(plan_release) struct plan before = parts->current.plan;
	struct sync_env env;

	plan_copy(&parts->current.plan, &choice->plan);
	order_replicas(parts->rank, parts);
	parts_take_planned_cost(&parts->current, &parts->cost);
	parts->sync_env.plan = &parts->current.plan;
	if (plan_is_allreduce(&before) && exchange_is_lossy(parts->exchange))
		return 0;
	env = parts->sync_env;
	env.common = parts->backend->weight;
	env.exchange = parts->exchange;
	return build_strategy(parts, env, err);
}

/* Slices and NCCL have groups of their own. */
static void watch_plan(struct rank *rank, struct parts *parts)
{
	if (parts->net != parts->all || parts->sync_env.summing)
		return;
	if (!rank_replan_init(&parts->replan, &parts->current, rank, &parts->loop))
		return;
	parts->controller = controller_new(&(struct controller_env){ .loop = &parts->loop,
								     .net = parts->net,
								     .group = parts->loop.world,
								     .job = rank->env->job,
								     .plan = &parts->current,
								     .replan = &parts->replan,
								     .links = &parts->links,
								     .rebuild = replace_plan,
								     .arg = parts });
}

static int build_controller(struct rank *rank, struct parts *parts, struct error *err)
{
	const struct rank_env *env = rank->env;
	bool sliced = parts->slices.net;

	if (!env->rank_plan)
		return error_set(err, "internal error: the hosts of an --auto run are missing");
	parts->chosen =
		rank_choice_new(controller_inherited(plan_of(rank, parts), parts->loop.first_step),
				env->job, &parts->world, err);
	if (!parts->chosen)
		return -1;
	parts->controller = controller_new(&(struct controller_env){
		.loop = &parts->loop,
		.net = sliced ? parts->all : parts->net,
		.group = sliced ? parts->slices.carriers : parts->loop.world,
		.job = env->job,
		.plan = plan_of(rank, parts),
		.links = &parts->links,
		.ranks_here = rank_count_local(rank, env->plan->world),
		.start_s = clock_now() - env->began,
		.rebuild = rebuild,
		.arg = parts });
	return 0;
}

static struct sync_env sync_env_of(struct rank *rank, struct parts *parts)
{
	const struct rank_plan *rank_plan = plan_of(rank, parts);
	const struct backend *backend = parts->backend;

	return (struct sync_env){ .net = parts->net,
				  .world = &parts->world,
				  .plan = rank_plan ? &rank_plan->plan : NULL,
				  .links = rank_plan ? &rank_plan->links : NULL,
				  .host_of = rank_plan ? rank_plan->host_of : NULL,
				  .count = model_count(backend->model),
				  .seed = rank->env->job->params.seed,
				  .share = parts->slices.net ? parts->slices.share
							     : parts->shares.part,
				  .samples = backend->shard ? shard_sizes(backend->shard) : NULL,
				  .method_state = backend->method_state,
				  .rate = loop_rate,
				  .loss = loop_loss,
				  .borrow = loop_borrow,
				  .loss_arg = &parts->loop,
				  .sum_parts = parts->net == parts->all ? NULL : rank_mesh_sum,
				  .parts_arg = &parts->mesh,
				  .warn = rank_warn,
				  .warn_arg = rank };
}

static int start_sync(struct parts *parts, struct error *err)
{
	if ((job_adapts(parts->rank->env->job) && build_controller(parts->rank, parts, err) < 0) ||
	    build_strategy(parts, parts->sync_env, err) < 0)
		return -1;
	parts->loop.metrics.sync = parts->loop.parts.sync = parts->loop.sync;
	return 0;
}

int parts_build_sync(struct rank *rank, struct parts *parts, const struct sync_budget *budget,
		     struct error *err)
{
	const struct job *job = rank->env->job;
	struct loop *loop = &parts->loop;
	struct sync_env *env = &parts->sync_env;
	struct backend_peers peers = { .net = parts->net,
				       .world = &parts->world,
				       .by_host = &parts->by_host,
				       .all = parts->all,
				       .stages = &parts->mesh.stages,
				       .members = &parts->mesh.members };
	const char *gap;

	parts->rank = rank;
	*env = sync_env_of(rank, parts);
	env->budget = *budget;
	env->batch = ranges_batch(job, (size_t)parts->world.count);
	loop->net = parts->net;
	if (loop->backend->ops->join &&
	    loop->backend->ops->join(loop->backend, &peers, &env->summing, err) < 0)
		return -1;
	if (add_head(rank, parts, err) < 0)
		return -1;
	add_slots(parts, job, env);
	parts->spans = job_spans(loop->backend->model, &parts->span_count);
	gap = job_privacy_gap(job, parts->spans, parts->span_count);
	if (gap && rank->rank == 0)
		rank_warn(rank, gap);
	loop->parts = (struct checkpoint_parts){ .backend = loop->backend,
						 .pretrained = job->base &&
							       rank->env->plan->start_step == 0,
						 .position = parts->mesh.position,
						 .all = parts->all,
						 .everyone = &loop->everyone,
						 .shares = parts->shares.samples,
						 .world = parts->shares.world };
	loop->metrics = (struct metrics){ .outbox = rank->env->outbox,
					  .net = parts->all,
					  .rank = rank->rank,
					  .loss_scale = loop->backend->report.loss_scale };
	watch_plan(rank, parts);
	return start_sync(parts, err);
}

/* A strategy that distrusts ranks may have too few left for its guarantee. */
static void advise_survivors(const struct parts *parts)
{
	const struct job *job = current_job(parts);
	const struct sync_strategy *strategy = job_strategy(job);
	struct sync_conditions conditions = { .ranks = (size_t)parts->world.count };
	SCOPED_BUF struct buf advice = { 0 };

	if (strategy->payload == SYNC_PAYLOAD_RAW_GRADIENTS && strategy->planning.advise)
		strategy->planning.advise(job->sync.params, &conditions, &advice);
	if (advice.length && parts->rank->rank == 0)
		rank_warn(parts->rank, buf_text(&advice));
}

int parts_drop_ranks(void *arg, const char *lost, struct error *err)
{
	struct parts *parts = arg;
	struct loop *loop = &parts->loop;
	struct sync_env *env = &parts->sync_env;
	int dropped = 0, slices = (int)parts->backend->layout.slices;

	for (int rank = 0; rank < net_world(parts->all); rank++) {
		if (lost[rank] && !net_await_drop(parts->all, rank))
			return error_peer(err, "the loss of rank %d was not confirmed", rank);
		dropped += lost[rank];
	}
	controller_free(TAKE(parts->controller));
	loop->hooks = (struct loop_hooks){ 0 };
	sync_free(TAKE(loop->sync));
	rank_choice_free(TAKE(parts->chosen));
	rank_slices_drop(&parts->slices, parts->all, lost, slices ? slices : 1,
			 whole_plan(parts->rank, parts));
	parts_narrow_groups(parts->rank, parts);
	loop->world.cost = &parts->cost;
	loop->net = env->net = parts->net;
	env->plan = env->plan ? &parts->slices.plan.plan : NULL;
	env->host_of = parts->slices.plan.host_of;
	env->budget.first = loop->first_step;
	if (job_network_check(current_job(parts), (size_t)parts->world.count, err) < 0 ||
	    net_renew(parts->all, dropped, err) < 0)
		return -1;
	advise_survivors(parts);
	return start_sync(parts, err);
}

int parts_measure(const struct rank *rank, struct parts *parts, size_t most, struct error *err)
{
	if (coll_measure(parts->net, &parts->world, most, &parts->cost, err) < 0)
		return -1;
	parts->loop.world.cost = &parts->cost;
	parts->loop.net = parts->net;
	if (!job_adapts(rank->env->job) || !rank->env->rank_plan)
		return 0;
	if (parts->chosen)
		take_chosen_ring(parts);
	return controller_links(&parts->links, rank->env->rank_plan, &parts->loop, err);
}

void parts_release(struct parts *parts)
{
	struct loop *loop = &parts->loop;

	checkpoint_sender_end(&loop->sender);
	controller_free(parts->controller);
	sketcher_free(loop->sketcher);
	sync_free(loop->sync);
	exchange_free(parts->exchange);
	rank_choice_free(parts->chosen);
	links_release(&parts->links);
	free(parts->spans);
	rank_mesh_release(&parts->mesh);
	rank_slices_release(&parts->slices);
	net_close(parts->all);
	backend_free(parts->backend);
	free(parts->slots);
	free(parts->label_counts);
	shares_release(&parts->shares);
	coll_parts_free(parts->by_part);
	partition_release(&parts->by_host);
	free(parts->ranks);
	rank_plan_release(&parts->current);
	replan_release(&parts->replan);
}
