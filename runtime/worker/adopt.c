/*
 * A rank that runs an unchanged PyTorch script and communicates for it.
 *
 * The rank's thread supervises the command, as for --launch. A second thread waits for the script
 * to connect and follows its steps, and the process group serves its collectives on threads of its
 * own.
 */
#include "runtime/worker/adopt.h"

#include <math.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/protocol/control.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/limit.h"
#include "lib/system/local.h"
#include "runtime/checkpoint/outbox.h"
#include "runtime/job/job_read.h"
#include "runtime/script/ddp.h"
#include "runtime/script/door.h"
#include "runtime/script/finish.h"
#include "runtime/script/group.h"
#include "runtime/worker/launch.h"
#include "runtime/worker/rank.h"
#include "runtime/worker/rank_parts.h"

#define LOOK_S 0.01 /* interval of looking for the answer, and for the end of the view */
/* Time to measure fast links before the script starts, whose imports would make them look slow. */
#define HEAD_START_S 0.1

enum { MEASURED_BYTES = 1 << 20 }; /* the model is unknown; this is DDP's smallest bucket */

struct adopted {
	struct rank *rank;
	struct parts initial; /* the groups that exist before the model is known */
	struct parts parts;
	struct ddp ddp;
	struct door door;
	int group_socket; /* the script's end of the process group's connection */
	struct launch_adoption launch;

	pthread_mutex_t lock; /* guards `ended` and the opening of ddp.link.socket */
	bool ended;	      /* the command has ended */
	bool concluded;	      /* the second thread has saved the average */
	bool never_trained;   /* set only on rank 0 */
	int status;	      /* of the second thread */
	struct error problem;
};

/* The original job has this host's paths, which the final recipe lacks. */
static void combine_jobs(struct announcement *announcement)
{
	const struct job *chosen = &announcement->chosen;
	struct job *job = &announcement->job;

	job->sync = chosen->sync;
	job->sync_params = chosen->sync_params;
	job->compressor = chosen->compressor;
	job->compress_rules = chosen->compress_rules;
	job->exchange_params = chosen->exchange_params;
}

int adopt_take_plan(struct announcement *announcement, const struct control_frame *frame, int world,
		    struct error *err)
{
	struct wire wire = wire_reader(frame->payload, frame->length);
	SCOPED_FREE char *recipe = wire_get_text(&wire);
	SCOPED_FREE char *plan = wire_get_text(&wire);

	if (wire.failed || wire.left || announcement->settled)
		return error_set(err, "received an invalid communication plan (protocol error)");
	if (job_parse(&announcement->chosen, recipe, err) < 0 ||
	    (plan[0] && rank_plan_parse(&announcement->plan, plan, world, err) < 0))
		return -1;
	combine_jobs(announcement);
	announcement->settled = true;
	return 0;
}

/* Reports the outline of the rank's model. If the plan depends on it, waits for the orchestrator's
 * choice, and puts that job and plan in `env`. */
static int announce(struct rank *rank, const char *outline, struct rank_env *env, struct error *err)
{
	const struct announcement *announcement = env->announcement;

	outbox_send_text(env->outbox, CONTROL_OUTLINE, rank->rank, outline);
	if (strcmp(env->plan->plan, CONTROL_PLAN_PENDING) != 0)
		return 0;
	while (!announcement->settled) {
		if (gate_closes(&rank->gate) && gate_leaves(&rank->gate))
			return error_peer(err, "another rank failed before the plan was chosen");
		clock_sleep(LOOK_S);
	}
	env->job = &announcement->job;
	env->rank_plan = announcement->plan.world ? &announcement->plan : NULL;
	return 0;
}

static void forward_report(void *arg, const char *text)
{
	const struct rank *rank = arg;

	outbox_send_text(rank->env->outbox, CONTROL_REPORT, rank->rank, text);
}

static enum sync_stop stop_when_finished(void *arg)
{
	struct adopted *adopted = arg;

	return adopted->ddp.finished && finish_is_complete(adopted->ddp.finish) ? SYNC_END
										: SYNC_CONTINUE;
}

static int take_slice(struct adopted *adopted, struct rank *planned,
		      const struct partition *replicas, struct error *err)
{
	struct parts *parts = &adopted->parts;
	struct rank_slices *slices = &parts->slices;

	rank_slices_init(slices, parts->all, replicas, adopted->ddp.slices,
			 planned->env->rank_plan);
	parts_narrow_groups(planned, parts);
	return ddp_take_slice(
		&adopted->ddp, slices->index,
		slices->share ? slices->share[net_rank(parts->net)] : 1.0 / replicas->groups, err);
}

/* FSDP has divided the model already: each replica consists of consecutive ranks. */
static int take_shard(struct adopted *adopted, struct rank *planned, struct error *err)
{
	const struct ddp *ddp = &adopted->ddp;
	SCOPED(partition_release)
	struct partition replicas = partition_blocks(adopted->parts.world.count, ddp->slices);

	if (rank_slices_check_shards(ddp->job, replicas.groups, err) < 0)
		return -1;
	return take_slice(adopted, planned, &replicas, err);
}

/* Makes each host one replica if NCCL can average the gradients within all of them. */
static int divide_model(struct adopted *adopted, struct rank *planned, struct error *err)
{
	struct parts *parts = &adopted->parts;
	struct ddp *ddp = &adopted->ddp;
	SCOPED(partition_release) struct partition hosts = { 0 };
	bool agree;

	if (ddp->sharded && !ddp->observes)
		return take_shard(adopted, planned, err);
	group_by_host(&hosts, &parts->loop.world, parts->net);
	if (ddp->observes || hosts.groups == parts->world.count)
		return 0;
	if (coll_equal(parts->net, &parts->world, &ddp->slices, sizeof(int), &agree, err) < 0)
		return -1;
	if (!agree || ddp->slices == 0)
		return 0;
	if (hosts.groups == 1 && job_strategy(ddp->job)->only_sums) {
		ddp->observes = true; /* DDP then uses NCCL by itself */
		ddp->leaves = false;
		rank_warn(adopted->rank, "gradients are not compressed, because all ranks are on "
					 "one host and NCCL sums them on its GPUs");
	}
	if (hosts.groups == 1 || !rank_slices_allowed(ddp->job, hosts.groups))
		return 0;
	return take_slice(adopted, planned, &hosts, err);
}

/* Builds the strategy for the job and plan that the orchestrator has chosen for the model. */
static int build_strategy(struct adopted *adopted, struct rank *planned, struct error *err)
{
	const struct job *job = planned->env->job;
	struct rank *rank = adopted->rank;
	struct parts *parts = &adopted->parts;
	unsigned world = rank->env->plan->world;
	struct sync_budget budget = { .steps = SIZE_MAX,
				      .stop = stop_when_finished,
				      .arg = adopted };

	if (ddp_prepare(&adopted->ddp, job, world, err) < 0)
		return -1;
	if (rank->rank == 0 && parts->backend->report.notes[0])
		rank_warn(rank, parts->backend->report.notes);
	if (rank->rank == 0 && adopted->ddp.obstacle)
		rank_warn(rank, adopted->ddp.obstacle);
	parts->loop = (struct loop){
		.backend = parts->backend,
		.sender = { .outbox = rank->env->outbox, .rank = rank->rank },
		.gate = &rank->gate,
		.activity = &rank->activity,
		.fault = fault_of_rank(&job->fault, job->params.seed, rank->rank, 1.0 / world),
		.steps = job->params.steps,
	};
	parts_build_groups(planned, parts);
	parts->cost = adopted->initial.cost;
	parts->links = adopted->initial.links;
	adopted->initial.links = (struct links){ 0 };
	parts_take_planned_cost(planned->env->rank_plan, &parts->cost);
	group_service_plan(adopted->ddp.service, &parts->world,
			   (enum coll_algorithm)job->sync_params.allreduce);
	if (divide_model(adopted, planned, err) < 0)
		return -1;
	parts->loop.world.cost = &parts->cost;
	return parts_build_sync(planned, parts, &budget, err);
}

static int train(struct adopted *adopted, struct error *err)
{
	struct ddp *ddp = &adopted->ddp;
	struct rank_env env = *adopted->rank->env;
	struct rank planned = { .env = &env, .rank = adopted->rank->rank };

	if (ddp_needs_exchange(env.job))
		finish_expect(ddp->finish, 0);
	if (announce(adopted->rank, ddp->backend.outline, &env, err) < 0 ||
	    build_strategy(adopted, &planned, err) < 0)
		return -1;
	return ddp_train(ddp, &adopted->parts.loop, err);
}

/* On slow links, the script's imports hide the time of the measurement. */
static int start_service(struct adopted *adopted, struct error *err)
{
	struct parts *initial = &adopted->initial;

	if (parts_measure(adopted->rank, initial, MEASURED_BYTES, err) < 0)
		return -1;
	if (group_service_start(&adopted->ddp.service, &adopted->group_socket, initial->net,
				&initial->loop.world, err) < 0)
		return -1;
	adopted->launch.service = adopted->ddp.service;
	return 0;
}

/* Returns 1 if a script has connected, or 0 if the command has ended without one. */
static int accept_script(struct adopted *adopted, struct error *err)
{
	struct link_message message = { .type = MESSAGE_COLLECTED };
	int socket, status = door_accept(&adopted->door, &socket, err);

	if (status > 0) {
		adopted->launch.script = local_peer_pid(socket);
		pthread_mutex_lock(&adopted->lock);
		adopted->ddp.link.socket = socket;
		if (adopted->ended)
			shutdown(socket, SHUT_RD);
		pthread_mutex_unlock(&adopted->lock);
		link_send_memory(&adopted->ddp.link, &message, adopted->group_socket, err);
	}
	file_close(&adopted->group_socket);
	return status;
}

/* Saves the average of the ranks' weights, or reports why training was not what the job asks for.
 */
static int conclude(struct adopted *adopted, const struct finish_report *all, struct error *err)
{
	struct ddp *ddp = &adopted->ddp;
	struct rank *rank = adopted->rank;

	adopted->concluded = all->weights;
	if (all->weights)
		return ddp_save_mean(ddp, &adopted->parts.loop, err);
	if (rank->rank != 0 || gate_is_interrupted(&rank->gate))
		return 0;
	/* After a restart, the script may have had nothing left to do. */
	adopted->never_trained = !all->steps && !rank->env->plan->restarts;
	if (all->steps && !ddp->observes && !ddp->sharded && !ddp->suspended &&
	    !adopted->parts.loop.parts.replicated)
		rank_warn(rank, "the average of the ranks' weights was not saved, because the "
				"script ended without running Python's exit handlers");
	return 0;
}

static int follow_script(struct adopted *adopted, struct error *err)
{
	struct ddp *ddp = &adopted->ddp;
	struct finish_report all = { 0 };
	int status = start_service(adopted, err) < 0 ? -1 : accept_script(adopted, err);

	if (status > 0)
		status = ddp_await_model(ddp, err);
	if (status == 0)
		status = ddp->backend.outline ? train(adopted, err)
					      : finish_send(ddp->finish, all, err);
	if (status < 0 || finish_wait(ddp->finish, &all, err) < 0)
		return -1;
	return conclude(adopted, &all, err);
}

static void *follow(void *arg)
{
	struct adopted *adopted = arg;

	adopted->status = follow_script(adopted, &adopted->problem);
	if (adopted->status == 0)
		return NULL;
	/* If the script has disconnected, its exit status is the better explanation. */
	adopted->launch.failed = !adopted->ddp.link.closed;
	if (gate_is_interrupted(&adopted->rank->gate) && adopted->ddp.link.socket >= 0)
		shutdown(adopted->ddp.link.socket, SHUT_RDWR); /* it may be waiting for a reply */
	return NULL;
}

/* Makes the second thread see the end of the script, even if its children keep the socket open. */
static void end_connection(struct adopted *adopted)
{
	door_close(&adopted->door);
	pthread_mutex_lock(&adopted->lock);
	adopted->ended = true;
	if (adopted->ddp.link.socket >= 0)
		shutdown(adopted->ddp.link.socket, SHUT_RD);
	pthread_mutex_unlock(&adopted->lock);
}

static int supervise(struct adopted *adopted, struct error *err)
{
	struct net *net = adopted->parts.all;
	double start = clock_now();
	pthread_t thread;
	int status = pthread_create(&thread, NULL, follow, adopted);

	if (status != 0)
		return error_set(err, "cannot start a thread: %s" LIMIT_THREAD_ADVICE,
				 strerror(status));
	while (!adopted->launch.service && clock_now() < start + HEAD_START_S)
		clock_sleep(LOOK_S);
	status = launch_run(adopted->rank, &adopted->launch, err);
	if (status < 0 && !adopted->launch.failed)
		net_abort(net, err->text);
	end_connection(adopted);
	pthread_join(thread, NULL);
	if (adopted->launch.stopped) /* the ranks may have stopped after different steps */
		return adopted->concluded ? 0
					  : ddp_save_mean(&adopted->ddp, &adopted->parts.loop, err);
	if (adopted->status < 0 && (status == 0 || adopted->ddp.link.reported)) {
		*err = adopted->problem;
		return -1;
	}
	/* No rank may still need this one's store or data. */
	if (status < 0 || finish_barrier(adopted->ddp.finish, err) < 0)
		return -1;
	if (adopted->never_trained && ddp_needs_exchange(adopted->rank->env->job))
		rank_warn(adopted->rank,
			  "the sync strategy and compression had no effect, because the script "
			  "never trained a DistributedDataParallel model");
	return 0;
}

static int prepare(struct adopted *adopted, struct error *err)
{
	struct rank *rank = adopted->rank;
	struct parts *initial = &adopted->initial;

	if (door_open(&adopted->door, err) < 0)
		return -1;
	adopted->launch.ddp = &adopted->ddp;
	adopted->launch.socket = adopted->door.name;
	adopted->launch.master_port = adopted->door.master_port;
	activity_waits(&rank->activity);
	adopted->parts.all = initial->all = rank_connect(rank, err);
	if (!initial->all)
		return -1;
	if (job_continues(rank->env->job))
		net_tolerate(initial->all);
	rank->net = initial->all;
	parts_build_groups(rank, initial);
	return finish_new(&adopted->ddp.finish, initial->net, err);
}

static void await_start(const struct rank *rank)
{
	const struct job *job = rank->env->job;
	struct control_ready ready = { .steps = job->params.steps,
				       .labels = 1,
				       .asynchronous = job_strategy(job)->async,
				       .mean_loss = NAN,
				       .label_variance = NAN,
				       .majority_accuracy = NAN };

	rank_await_start(rank, &ready);
}

static void adopted_free(struct adopted *adopted)
{
	file_close(&adopted->group_socket);
	group_service_end(adopted->ddp.service);
	finish_free(adopted->ddp.finish);
	pthread_mutex_lock(&adopted->rank->net_lock);
	adopted->rank->net = adopted->initial.all = adopted->initial.net = NULL;
	pthread_mutex_unlock(&adopted->rank->net_lock);
	parts_release(&adopted->parts);
	parts_release(&adopted->initial);
	door_release(&adopted->door);
	pthread_mutex_destroy(&adopted->lock);
	free(adopted);
}

void *adopt_main(void *arg)
{
	struct adopted *adopted = xcalloc(1, sizeof(*adopted));
	struct rank *rank = adopted->rank = arg;
	struct error err;
	int status;

	pthread_mutex_init(&adopted->lock, NULL);
	adopted->group_socket = -1;
	adopted->ddp.backend.ops = &ddp_ops;
	adopted->ddp.rebuild = parts_drop_ranks;
	adopted->ddp.reset = parts_reset_sync;
	adopted->ddp.rebuild_arg = &adopted->parts;
	adopted->ddp.link = (struct link){
		.socket = -1, .warn = rank_warn, .report = forward_report, .warn_arg = rank
	};
	adopted->parts.backend = &adopted->ddp.backend;
	status = prepare(adopted, &err);
	if (status == 0) {
		await_start(rank);
		status = supervise(adopted, &err);
		if (status < 0 && err.kind == ERROR_PEER && finish_is_uneven(adopted->ddp.finish))
			err.kind = ERROR_UNEVEN;
	}
	if (status < 0)
		rank_fail(rank, adopted->parts.all, &err);
	else
		rank_done(rank, adopted->ddp.steps);
	if (adopted->launch.stopped)
		net_abort(adopted->parts.all, "the run was stopped");
	rank->done = status == 0;
	adopted_free(adopted);
	rank->over = true;
	return NULL;
}
