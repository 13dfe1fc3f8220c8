/* A rank that trains: builds its parts, connects, restores its state, trains and finishes. */
#include "runtime/worker/rank_train.h"

#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/protocol/control.h"
#include "lib/protocol/trial.h"
#include "lib/system/log.h"
#include "runtime/backend/registry.h"
#include "runtime/backend/share.h"
#include "runtime/checkpoint/checkpoint_memory.h"
#include "runtime/checkpoint/outbox.h"
#include "runtime/data/core/data.h"
#include "runtime/job/backend.h"
#include "runtime/job/job.h"
#include "runtime/job/job_parallel.h"
#include "runtime/model/model.h"
#include "runtime/script/fork_server.h"
#include "runtime/sync/core/sync.h"
#include "runtime/train/loop.h"
#include "runtime/train/personal.h"
#include "runtime/worker/rank.h"
#include "runtime/worker/rank_parts.h"

static struct recovery recovery_of(struct rank *rank)
{
	const struct control_plan *plan = rank->env->plan;
	bool keeps = plan->elastic && !job_divides_state(rank->env->job);

	return (struct recovery){ .lock = keeps ? &rank->state : NULL,
				  .inherits = plan->state_source.count > 0,
				  .evaluated = plan->state_source.evaluated,
				  .saved = plan->state_source.saved };
}

/* A script starts again in each view, and after a measurement. */
static struct fork_server *forks_of(const struct rank_env *env)
{
	if (!env->forks || (!env->plan->elastic && env->job->params.share != SHARE_MEASURED))
		return NULL;
	if (env->job->script.python.count > 1) /* the server must be our own child */
		return NULL;
	env->forks->once = !env->plan->elastic;
	return env->forks;
}

/* Builds the parts that need no other rank. */
static int build_own(struct rank *rank, struct parts *parts, struct error *err)
{
	const struct job *job = rank->env->job;
	uint32_t world = rank->env->plan->world;
	struct position position = job_position(job, rank->rank, world);
	struct backend_env env = { .job = job,
				   .train = rank->env->train,
				   .test = rank->env->test,
				   .inputs = rank->env->inputs,
				   .rank = (unsigned)position.index[AXIS_REPLICA],
				   .world = (unsigned)position.count[AXIS_REPLICA],
				   .position = position,
				   .host = rank->env->peers[rank->rank].host,
				   .index_here = rank_count_local(rank, rank->rank),
				   .ranks_here = rank_count_local(rank, world),
				   .resumes = rank->env->plan->start_step > 0,
				   .forks = forks_of(rank->env),
				   .activity = &rank->activity,
				   .warn = rank_warn,
				   .warn_arg = rank };
	struct fault fault =
		fault_of_rank(&job->fault, job->params.seed, rank->rank, 1.0 / env.world);
	struct backend *own;

	if ((job->params.share == SHARE_MEASURED &&
	     shares_measure(&parts->shares, &env, &fault, err) < 0) ||
	    backend_new(&own, &env, err) < 0)
		return -1;
	if (env.forks && env.forks->once)
		fork_server_release(env.forks);
	own->tolerates = fault.wrong;
	parts->backend = own = personal_wrap(own, &env);
	parts->loop = (struct loop){
		.backend = own,
		.sender = { .outbox = rank->env->outbox,
			    .rank = rank->rank,
			    .neighbours = rank_count_local(rank, rank->env->plan->world) - 1 },
		.gate = &rank->gate,
		.activity = &rank->activity,
		.first_step = (size_t)rank->env->plan->start_step,
		.fault = fault,
		.steps = own->steps,
		.eval_every = job_eval_interval(job, own->steps_per_epoch),
		.checkpoint_every = job->params.checkpoint_every.count,
		.evaluates_first = !env.resumes && job_fine_tunes(job),
		.eval_ranks = (enum eval_ranks)job->params.eval_ranks,
		.recovery = recovery_of(rank)
	};
	return early_stop_new(&parts->loop.early, &job->params, &rank->env->plan->best,
			      &own->report, err);
}

static enum sync_stop stop(void *gate)
{
	if (!gate_closes(gate))
		return gate_take_save(gate) ? SYNC_SAVE : SYNC_CONTINUE;
	return gate_ends(gate) ? SYNC_END : SYNC_STOP;
}

/* Bytes of the parameters; only a script itself knows its model at first. */
static size_t backend_bytes(const struct backend *backend)
{
	return backend->ops->serve ? SIZE_MAX : model_count(backend->model) * sizeof(float);
}

static bool is_asynchronous(const struct rank *rank)
{
	return job_strategy(rank->env->job)->async;
}

static int build_sync(struct rank *rank, struct parts *parts, struct error *err)
{
	const struct loop *loop = &parts->loop;
	struct sync_budget budget = { .first = loop->first_step,
				      .steps = loop->steps,
				      .eval_every = loop->eval_every,
				      .checkpoint_every = loop->checkpoint_every,
				      .stop = stop,
				      .arg = &rank->gate };

	rank_select_interface(rank);
	return parts_build_sync(rank, parts, &budget, err);
}

/* Size of rank 0's checkpoint: the weights, and as much again for each slot of the optimizer. */
static uint64_t saved_bytes(const struct loop *loop)
{
	return (uint64_t)model_count(loop->backend->model) * sizeof(float) *
	       (1 + backend_slots(loop->backend));
}

static void report_ready(const struct rank *rank, const struct parts *parts)
{
	const struct backend *backend = parts->backend;
	const struct model *whole = backend_undivided(backend_whole(backend));
	char *loss = xstrdup(model_loss_name(whole)), none[] = "";
	const struct json *names = json_get(json_get(backend->report.schema, "label"), "classes");
	bool serves = backend->ops->serve; /* only the script knows its model then */
	bool adds_up =
		!serves && parts->world.count > 1 && sync_adds_up(job_strategy(rank->env->job));
	struct control_ready ready = { .parameters = serves ? 0 : model_count(whole),
				       .samples = backend->report.samples,
				       .test_samples = backend->report.test_samples,
				       .steps = backend->steps,
				       .steps_per_epoch = backend->steps_per_epoch,
				       .loss = loss,
				       .device = backend->report.device,
				       .software = backend->report.software
							   ? backend->report.software
							   : none,
				       .notes = backend->report.notes,
				       .asynchronous = is_asynchronous(rank),
				       .accuracy = backend->report.accuracy,
				       .perplexity = backend->report.perplexity,
				       .labels = backend->report.labels,
				       .sums_s = adds_up ? (double)model_sums(backend->model) *
								   parts->cost.alpha_s
							 : 0,
				       .mean_loss = backend->report.mean_loss,
				       .label_variance = backend->report.label_variance,
				       .majority_accuracy = backend->report.majority.accuracy,
				       .majority_class = backend->report.majority.class };
	struct buf frame = { 0 }, classes = { 0 };

	if (names)
		json_print(names, 0, &classes);
	ready.classes = buf_take(&classes);
	if (!serves)
		ready.checkpoint_bytes = checkpoint_least_bytes(&parts->loop.parts, rank->rank);
	ready.replica = (uint32_t)parts->loop.world.index;
	ready.replicas = (uint32_t)parts->loop.world.count;
	if (!serves && rank->env->plan->start_step && !rank->env->plan->state_source.count)
		ready.selection = checkpoint_reader_select(rank->reader);
	control_put_ready(&frame, rank->rank, &ready);
	if (rank->rank == 0 && rank->env->plan->cache_dir[0]) /* not on the orchestrator's host */
		trial_put(&frame, rank->rank, saved_bytes(&parts->loop));
	outbox_send(rank->env->outbox, &frame);
	free(ready.classes);
	free(ready.selection);
	free(loss);
}

/* Sets this rank's part of a batch: measured, or from the checkpoint. */
static int take_share(const struct rank *rank, struct parts *parts, struct error *err)
{
	struct loop *loop = &parts->loop;
	const struct shares *shares = &parts->shares;

	if (shares->world == 0)
		return 0;
	if (shares_settle(&parts->shares, err) < 0)
		return -1;
	loop->backend->ops->share(loop->backend, shares_first(shares, rank->rank),
				  (size_t)shares->samples[rank->rank]);
	loop->fault.share = shares->part[rank->rank];
	loop->fault.load = loop->fault.share * (double)shares->world;
	if (rank->rank == 0)
		shares_log(shares);
	return 0;
}

/* Loads the first state: from the last view, from a checkpoint, or the initial weights. */
static int take_state(struct rank *rank, struct parts *parts, struct error *err)
{
	struct checkpoint_reader *reader = atomic_exchange(&rank->reader, NULL);
	const struct view_state_source *state_source = &rank->env->plan->state_source;
	int status = state_source->count
			     ? checkpoint_reader_inherit(reader, rank->memory, state_source, err)
			     : checkpoint_reader_end(reader, err);

	if (status == 0 && checkpoint_reader_warning(reader))
		rank_warn(rank, checkpoint_reader_warning(reader));
	checkpoint_reader_free(reader);
	return status < 0 ? -1 : take_share(rank, parts, err);
}

static int train(struct rank *rank, struct parts *parts, size_t *completed, struct error *err)
{
	struct loop *loop = &parts->loop;
	int status;

	if (take_state(rank, parts, err) < 0)
		return -1;
	recovery_init(&loop->recovery, &loop->parts, loop->first_step,
		      (!loop->parts.replicated || parts->chosen) && loop->world.count > 1);
	if (loop->recovery.lock) {
		state_lock_hold(loop->recovery.lock);
		checkpoint_memory_release(rank->memory);
		rank->parts = parts;
	}
	status = (is_asynchronous(rank) ? loop_run_async : loop_run)(loop, completed, err);
	if (status == 0) /* the orchestrator expects no files after the end */
		checkpoint_sender_end(&loop->sender);
	return status;
}

static bool rank_stops(void *gate)
{
	return gate_is_interrupted(gate);
}

/* A script with its own loop reports no steps, so an evaluation without samples carries its
 * traffic. */
static void report_traffic(const struct rank *rank, const struct net *net, uint64_t before)
{
	struct net_bytes sent = net_bytes(net);
	struct control_step record = { .step = 1,
				       .traffic = { .payload = sent.payload_sent - before,
						    .header = sent.header_sent,
						    .control = sent.control_sent + before,
						    .payload_fp32 = sent.payload_sent - before } };
	struct buf frame = { 0 };

	control_put_step(&frame, CONTROL_EVAL, rank->rank, &record);
	outbox_send(rank->env->outbox, &frame);
}

/* Trains, or serves a backend that does so by itself, to the end. */
static int rank_run(struct rank *rank, struct parts *parts, size_t *completed, struct error *err)
{
	struct backend *backend = parts->backend;
	const struct group *world = &parts->loop.world;
	uint64_t before = net_payload_sent(parts->net);
	int status;

	if (backend->ops->serve)
		status = backend->ops->serve(backend, parts->net, world, rank_stops, &rank->gate,
					     err);
	else
		status = train(rank, parts, completed, err);
	if (status >= 0 && backend->ops->serve)
		report_traffic(rank, parts->net, before);
	if (status > 0 || (status == 0 && parts->loop.recovery.common))
		return 0;
	if (status < 0)
		return -1;
	/* serve ends with its own barrier. */
	return backend->ops->serve ? 0 : loop_end(&parts->loop, *completed, err);
}

void rank_train_keep(struct rank *rank, double deadline)
{
	struct parts *parts;
	struct error err;

	if (!state_lock_take(&rank->state, deadline))
		return;
	parts = atomic_exchange(&rank->parts, NULL);
	if (parts && recovery_write(&parts->loop.recovery, rank->rank, rank->memory, &err) < 0)
		log_warn("%s", err.text);
}

/* Ends a rank that another view may follow. Its parts stay, to be read by rank_train_keep; that of
 * a GPU or a script, which only this thread can read, is kept here after a failure. */
static void leave_view(struct rank *rank, struct parts *parts, bool done)
{
	struct error err;

	if (rank->parts && !parts->loop.recovery.readable) {
		rank->parts = NULL;
		if (!done &&
		    recovery_write(&parts->loop.recovery, rank->rank, rank->memory, &err) < 0)
			log_warn("%s", err.text);
	}
	state_lock_yield(&rank->state);
	rank->over = true;
}

/* Builds all parts, meets the other ranks, and trains with them. */
static int rank_live(struct rank *rank, struct parts *parts, size_t *completed, struct error *err)
{
	int status = gpu_watch_attach(&rank->gpu_watch, err) < 0 ? -1 : build_own(rank, parts, err);

	activity_waits(&rank->activity);
	if (status < 0)
		return -1;
	rank->net = parts->all = rank_connect(rank, err);
	if (!parts->all)
		return -1;
	parts_build_groups(rank, parts);
	if (!parts->backend->ops->serve && build_sync(rank, parts, err) < 0)
		return -1;
	if (parts_measure(rank, parts, backend_bytes(parts->backend), err) < 0)
		return -1;
	parts_take_planned_cost(rank->env->rank_plan, &parts->cost);
	if (parts->shares.world && shares_agree(&parts->shares, parts->net, &parts->world, err) < 0)
		return -1;
	if (!parts->backend->ops->serve)
		rank->reader =
			checkpoint_reader_new(&parts->loop.parts, parts->net, &parts->loop.world);
	report_ready(rank, parts);
	rank->env->wait_start(rank->env->arg);
	parts->loop.parts.store = parts->loop.sender.store = rank->store;
	return rank_run(rank, parts, completed, err);
}

void *rank_train_main(void *arg)
{
	struct rank *rank = arg;
	struct parts *parts = xcalloc(1, sizeof(*parts));
	size_t completed = 0;
	struct error err;
	int status = rank_live(rank, parts, &completed, &err);
	bool done = status == 0 && !parts->loop.recovery.common;

	if (status < 0)
		rank_fail(rank, parts->all, &err);
	else if (done)
		rank_done(rank, completed);
	rank->done = done;
	if (rank->env->plan->elastic) {
		leave_view(rank, parts, done);
		return NULL;
	}
	parts_release(parts);
	free(parts);
	return NULL;
}
