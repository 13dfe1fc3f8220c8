/*
 * Connects a rank's rounds to its aggregator.
 *
 * With a quorum or a deadline, a client reports READY to the coordinator and keeps its update. The
 * coordinator sends the roles of a round to its clients and aggregators, and starts the next round
 * once all are DONE. A cut closes a round of all ranks, so that evaluations and checkpoints see one
 * model.
 */
#include "runtime/sync/rounds/round_service.h"

#include <math.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"
#include "runtime/sync/core/velocity.h"
#include "runtime/sync/rounds/aggregator.h"
#include "runtime/sync/rounds/quorum.h"
#include "runtime/transport/transport.h"

enum { READY, EXPIRED, START, DONE }; /* message tags */

struct service {
	const struct round *round;
	struct aggregation plan;
	int rank;
	double *samples; /* [world] */

	/* Used by the training thread alone. */
	bool met;	   /* all ranks serve messages */
	size_t steps;	   /* since this rank received the model */
	bool waiting;	   /* it has reported READY */
	double deadline;   /* clock_now; INFINITY: none, or reported */
	uint64_t version;  /* of round->model */
	struct drift last; /* metrics of this rank's last round */
	size_t updates, discarded;
	bool warned;

	/* Guarded by sync_lock. */
	struct aggregator *aggregator;
	float *vector;	      /* [count] see aggregator_env */
	unsigned char *roles; /* [world] of the latest START */
	bool started;	      /* this rank has yet to report DONE */
	uint64_t latest;      /* version of the model after the latest START */
	struct {
		bool ready; /* `vector` holds it */
		uint64_t version;
		size_t clients;
		bool counted; /* this rank's update is part of it */
	} result;
	struct quorum quorum; /* on the coordinator */
	size_t working;	      /* on the coordinator: ranks that have yet to report DONE */
};

static struct service *service_of(void *state)
{
	return ((struct round *)state)->service;
}

static void service_send(void *arg, int peer, uint64_t tag, const void *bytes, size_t length)
{
	struct service *service = arg;
	struct sync *sync = service->round->env.sync;
	struct error err;
	int status = tag >= AGGREGATOR_FIRST_TAG
			     ? sync_send_payload(sync, peer, tag, bytes, length, &err)
			     : sync_send(sync, peer, tag, bytes, length, &err);

	if (status < 0)
		sync_fail(sync, &err);
}

static int plan_rounds(struct aggregation *plan, const struct round *round, struct error *err)
{
	const struct sync_env *env = &round->env;
	struct aggregation_env wish = { .links = env->links,
					.host_of = env->host_of,
					.plan = env->plan,
					.world = env->world->count,
					.bytes = (double)(env->count * sizeof(float)) };

	round_aggregation(&round->params, &wish);
	if (aggregation_choose(plan, &wish, err) < 0)
		return -1;
	if (net_rank(env->net) == 0) {
		SCOPED_FREE char *why = aggregation_explain(plan, &wish);

		log_info("aggregation: %s", why);
	}
	return 0;
}

static void set_update(struct service *service, const float *weight, const float *model,
		       double factor)
{
	for (size_t i = 0; i < service->round->env.count; i++)
		service->vector[i] = (float)factor * (weight[i] - model[i]);
}

static bool round_is_done(const void *aggregator)
{
	return !aggregator_is_busy(aggregator);
}

static int service_average(struct round *round, const float *weight, struct error *err)
{
	float *model = round->model;
	struct service *service = round->service;
	const struct sync_env *env = &round->env;
	int done;

	if (!service->met && coll_barrier(env->net, env->world, err) < 0)
		return -1;
	service->met = true;
	sync_lock(env->sync);
	memset(service->roles, AGGREGATOR_RECEIVES, (size_t)service->plan.world);
	for (int i = 0; i < round->clients.count; i++)
		service->roles[round->clients.ranks[i]] = AGGREGATOR_CONTRIBUTES;
	set_update(service, weight, model, service->samples[service->rank]);
	aggregator_load(service->aggregator, model);
	aggregator_start(service->aggregator, service->roles);
	done = sync_wait(env->sync, round_is_done, service->aggregator, net_timeout(env->net), err);
	if (done > 0)
		memcpy(model, service->vector, env->count * sizeof(*model));
	sync_unlock(env->sync);
	if (done == 0)
		return error_peer(err, "a round did not finish within %g s", net_timeout(env->net));
	return done < 0 ? -1 : 0;
}

/* Sets round->service, unless the planner chooses an allreduce. */
static int service_new(struct round *round, struct error *err)
{
	const struct sync_env *env = &round->env;
	size_t world = (size_t)env->world->count;
	struct aggregation plan;
	struct service *service;

	if (plan_rounds(&plan, round, err) < 0)
		return -1;
	if (plan.mode == AGGREGATION_ALLREDUCE) {
		aggregation_release(&plan);
		return 0;
	}
	service = round->service = sync_own(env, xcalloc(1, sizeof(*service)));
	round->aggregate = service_average;
	service->plan = plan;
	service->round = round;
	service->rank = net_rank(env->net);
	service->samples = sync_own(env, xcalloc(world, sizeof(*service->samples)));
	for (int rank = 0; rank < plan.world; rank++)
		service->samples[rank] = sync_samples(env, rank);
	service->last = drift_none();
	service->vector = sync_own(env, xaligned(env->count * sizeof(*service->vector)));
	service->roles = sync_own(env, xcalloc(world, sizeof(*service->roles)));
	service->quorum = (struct quorum){
		.world = world,
		.needed = quorum_size(round->params.quorum, world),
		.max_staleness = round->params.max_staleness,
		.clients = sync_own(env, xcalloc(world, sizeof(struct quorum_client)))
	};
	service->aggregator = aggregator_new(&(struct aggregator_env){
		&service->plan, service->rank, env->count, service->samples, service->vector,
		service_send, service });
	return 0;
}

int service_init(struct round *round, const struct round_params *params, const struct sync_env *env,
		 struct error *err)
{
	round_init(round, params, env);
	return round_aggregates(params) ? service_new(round, err) : 0;
}

void service_fini(void *state)
{
	struct service *service = service_of(state);

	if (!service)
		return;
	aggregator_free(service->aggregator);
	aggregation_release(&service->plan);
}

/* Handles a client's or an aggregator's report, on the coordinator. */
static void take_report(struct service *service, int peer, uint64_t tag)
{
	enum quorum_stage *stage = &service->quorum.clients[peer].stage;

	if (tag == READY)
		*stage = QUORUM_WAITS;
	else if (tag == EXPIRED && *stage == QUORUM_WAITS)
		*stage = QUORUM_EXPIRED;
	else if (tag == DONE)
		service->working--;
}

static void report_to_coordinator(struct service *service, uint64_t tag)
{
	if (service->rank == service->plan.order[0])
		take_report(service, service->rank, tag);
	else
		service_send(service, service->plan.order[0], tag, NULL, 0);
}

static void start_round(struct service *service, uint64_t version)
{
	service->latest = version;
	service->started = true;
	aggregator_start(service->aggregator, service->roles);
}

static void finish_round(struct service *service)
{
	int role = service->roles[service->rank];

	service->started = false;
	report_to_coordinator(service, DONE);
	if (role == AGGREGATOR_ABSENT)
		return;
	service->result.ready = true;
	service->result.version = service->latest;
	service->result.counted = role == AGGREGATOR_CONTRIBUTES;
	service->result.clients = 0;
	for (int rank = 0; rank < service->plan.world; rank++)
		service->result.clients += service->roles[rank] == AGGREGATOR_CONTRIBUTES;
}

static void announce_round(struct service *service)
{
	const struct aggregation *plan = &service->plan;
	SCOPED_BUF struct buf message = { 0 };

	wire_put_u64(&message, service->quorum.version);
	for (int rank = 0; rank < plan->world; rank++)
		wire_put_u8(&message, service->roles[rank]);
	service->working = 1;
	for (int i = 1; i < plan->world; i++) {
		if (i >= plan->shards && service->roles[plan->order[i]] == AGGREGATOR_ABSENT)
			continue;
		service->working++;
		service_send(service, plan->order[i], START, message.data, message.length);
	}
	start_round(service, service->quorum.version);
}

/* Locked. Call it after every event. */
static void coordinate(struct service *service)
{
	for (;;) {
		if (service->started && !aggregator_is_busy(service->aggregator))
			finish_round(service);
		if (service->rank != service->plan.order[0] || service->working > 0 ||
		    !quorum_next(&service->quorum, service->roles))
			return;
		announce_round(service);
	}
}

static bool take_message(struct service *service, int peer, uint64_t tag, const void *bytes,
			 size_t length)
{
	struct wire message = wire_reader(bytes, length);
	uint64_t version;

	if (tag >= AGGREGATOR_FIRST_TAG)
		return aggregator_serve(service->aggregator, peer, tag, bytes, length);
	if (tag != START) {
		take_report(service, peer, tag);
		return service->rank == service->plan.order[0];
	}
	version = wire_get_u64(&message);
	if (message.failed || message.left != (size_t)service->plan.world || service->started)
		return false;
	for (int rank = 0; rank < service->plan.world; rank++)
		service->roles[rank] = wire_get_u8(&message);
	start_round(service, version);
	return true;
}

static void service_serve(void *state, int peer, uint64_t tag, const void *bytes, size_t length)
{
	struct round *round = state;
	struct service *service = round->service;

	if (!service) /* an allreduce was chosen */
		return;
	if (!take_message(service, peer, tag, bytes, length))
		sync_reject(round->env.sync, peer, "aggregating a round");
	else if (round_is_open(&round->params))
		coordinate(service);
	else if (!aggregator_is_busy(service->aggregator))
		sync_wake(round->env.sync);
}

static int service_begin(void *state, const float *weight, struct error *err)
{
	struct round *round = state;

	round_begin(round, 0, weight, err);
	aggregator_load(round->service->aggregator, round->model);
	return 0;
}

static int service_count_step(void *state, size_t step, float *weight, struct error *err)
{
	(void)step;
	(void)weight;
	(void)err;
	service_of(state)->steps++;
	return 0;
}

static void count_update(struct service *service)
{
	const struct sync_env *env = &service->round->env;
	SCOPED_FREE char *text = NULL;

	service->updates++;
	service->discarded += !service->result.counted;
	if (service->warned || !env->warn || service->discarded < 2 ||
	    2 * service->discarded <= service->updates)
		return;
	service->warned = true;
	text = xasprintf("most updates of rank %d are too late and are discarded, so the model "
			 "learns little from its data; raise sync.max_staleness or sync.quorum",
			 service->rank);
	env->warn(env->warn_arg, text);
}

/* Locked. Continues from the new model, which has moved by a period of steps in each round. */
static void adopt_result(struct round *round, float *weight)
{
	struct service *service = round->service;
	const struct sync_env *env = &round->env;
	size_t period = round->params.period, step = sync_progress(env->sync);
	double rounds = (double)(service->result.version - service->version);

	if (rounds > 0)
		velocity_follow(
			env,
			rounds * velocity_rates(env, step < period ? period - 1 : step, period),
			round->model, service->vector);
	memcpy(round->model, service->vector, env->count * sizeof(*weight));
	memcpy(weight, service->vector, env->count * sizeof(*weight));
	if (service->steps > 0) {
		count_update(service);
		service->last.accepted = service->result.counted;
		service->last.staleness = rounds - (service->result.clients > 0);
		service->last.staleness_most = service->last.staleness;
	}
	if (service->result.clients > 0)
		service->last.participants = (double)service->result.clients;
	service->version = service->result.version;
	service->steps = 0;
	service->waiting = service->result.ready = false;
}

static int service_may_step(void *state, size_t step, float *weight, struct error *err)
{
	struct round *round = state;
	struct service *service = round->service;

	(void)step;
	(void)err;
	if (!service->waiting && service->steps >= round->params.period) {
		double wait_s = round->params.deadline_s;

		set_update(service, weight, round->model, service->samples[service->rank]);
		service->waiting = true;
		service->deadline = wait_s > 0 ? clock_now() + wait_s : INFINITY;
		sync_wake_at(round->env.sync, service->deadline);
		report_to_coordinator(service, READY);
	}
	if (service->waiting && clock_now() >= service->deadline) {
		service->deadline = INFINITY;
		report_to_coordinator(service, EXPIRED);
	}
	coordinate(service);
	if (service->result.ready)
		adopt_result(round, weight);
	return !service->waiting;
}

/* Locked, and no message is in flight. Every rank contributes the steps that it has taken. */
static int close_round(struct round *round, float *weight, struct error *err)
{
	struct service *service = round->service;
	const struct group *world = round->env.world;
	struct net *net = round->env.net;
	uint64_t version = service->quorum.version;
	float sums[2] = { 0 }; /* clients, samples */
	bool counts;

	if (coll_broadcast(net, world, group_index(world, service->plan.order[0]), &version,
			   sizeof(version), err) < 0)
		return -1;
	counts = service->steps > 0 && version - service->version <= round->params.max_staleness;
	sums[0] = counts;
	sums[1] = counts ? (float)service->samples[service->rank] : 0;
	if (coll_allreduce(net, world, COLL_AUTO, sums, 2, err) < 0)
		return -1;
	memset(service->vector, 0, round->env.count * sizeof(*weight));
	if (counts && sums[1] > 0)
		set_update(service, weight, round->model,
			   service->samples[service->rank] / (double)sums[1]);
	aggregator_add_slice(service->aggregator, service->vector);
	if (coll_allreduce(net, world, COLL_AUTO, service->vector, round->env.count, err) < 0)
		return -1;
	aggregator_load(service->aggregator, service->vector);
	service->result.version = service->quorum.version = version + (sums[0] > 0);
	service->result.clients = (size_t)sums[0];
	service->result.counted = counts;
	for (int rank = 0; rank < world->count; rank++)
		service->quorum.clients[rank] =
			(struct quorum_client){ QUORUM_TRAINS, service->quorum.version };
	adopt_result(round, weight);
	return 0;
}

static int service_settle(void *state, float *weight, struct error *err)
{
	if (service_of(state)->result.ready)
		adopt_result(state, weight);
	return close_round(state, weight, err);
}

static const struct sync_async service_async = { .begin = service_begin,
						 .may_step = service_may_step,
						 .settle = service_settle,
						 .needs_partners = true };

static void service_report(void *state, struct drift *drift)
{
	*drift = service_of(state)->last;
}

void service_specialise(const void *params, struct sync_strategy *copy)
{
	if (!round_aggregates(params))
		return;
	copy->uses_aggregators = true;
	copy->serve = service_serve;
	if (!round_is_open(params))
		return;
	copy->async = &service_async;
	copy->aggregate = NULL; /* ranks receive it at different steps */
	copy->weights = service_count_step;
	copy->report = service_report;
}
