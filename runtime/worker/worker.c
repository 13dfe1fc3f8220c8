/*
 * A worker process: control messages on stdin and stdout, ranks as threads. The main thread only
 * receives messages and sends heartbeats; a second one reads recipe and data, then starts the
 * ranks. End of file on stdin ends the process at once, with all threads, unless the worker may
 * wait for an orchestrator (contact.h).
 */
#include "runtime/worker/worker.h"

#include <fcntl.h>
#include <math.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/protocol/control.h"
#include "lib/protocol/rank_plan.h"
#include "lib/protocol/slot_lock.h"
#include "lib/survey/survey_text.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/limit.h"
#include "lib/system/log.h"
#include "lib/system/priority.h"
#include "runtime/agent/cache.h"
#include "runtime/agent/cache_lease.h"
#include "runtime/agent/confinement.h"
#include "runtime/agent/owner_watch.h"
#include "runtime/agent/work_copy.h"
#include "runtime/checkpoint/checkpoint.h"
#include "runtime/checkpoint/checkpoint_memory.h"
#include "runtime/checkpoint/outbox.h"
#include "runtime/job/job.h"
#include "runtime/job/job_parallel.h"
#include "runtime/job/job_read.h"
#include "runtime/script/fork_server.h"
#include "runtime/transport/emulate.h"
#include "runtime/worker/adopt.h"
#include "runtime/worker/bench.h"
#include "runtime/worker/contact.h"
#include "runtime/worker/host_data.h"
#include "runtime/worker/inspector.h"
#include "runtime/worker/launch.h"
#include "runtime/worker/listen.h"
#include "runtime/worker/probe.h"
#include "runtime/worker/rank.h"
#include "runtime/worker/rank_train.h"
#include "runtime/worker/reexec.h"

#define REEXEC_S 0.005 /* interval between checks whether the program can re-execute */

struct worker {
	struct outbox *outbox;
	struct control_plan plan;
	struct rank *ranks; /* [plan.ranks] */
	bool planned;	    /* used by the main thread alone, like the next members */
	char *kills_file;
	struct reexec reexec;
	struct contact contact;
	struct owner_watch owner;
	struct inspector inspector;
	struct fork_server forks;
	struct announcement announcement;

	pthread_mutex_t lock;
	pthread_cond_t changed;
	struct control_address *peers; /* lock; NULL until PEERS */
	bool started;		       /* lock */
	atomic_bool ended;	       /* the ranks have ended, with any result */
};

static void send_failure(struct worker *worker, struct error *err)
{
	struct control_failure failure = { .lost_peer = err->kind == ERROR_PEER,
					   .text = err->text };
	struct buf frame = { 0 };

	control_put_failure(&frame, worker->plan.first_rank, &failure);
	outbox_send(worker->outbox, &frame);
}

static void send_beat(struct worker *worker)
{
	struct control_beat beat = {
		.available_bytes = limit_memory().available_bytes,
		.kills = file_number(worker->kills_file, LIMIT_KILLS_KEY),
	};
	struct buf frame = { 0 };

	for (uint32_t i = 0; i < worker->plan.ranks; i++)
		beat.sent_bytes += atomic_exchange(&worker->ranks[i].sent, 0);
	inspector_report(&worker->inspector, &beat);
	control_put_beat(&frame, &beat);
	for (uint32_t i = 0; i < worker->plan.ranks && !worker->reexec.begun; i++)
		rank_watch(&worker->ranks[i], &frame);
	outbox_send(worker->outbox, &frame);
}

/* Raises the limit of open files: a connection for each pair of ranks with one rank here, two while
 * connecting. */
static int allow_files(const struct control_plan *plan, struct error *err)
{
	size_t wanted = 64 + 2 * (size_t)plan->ranks * plan->world;
	char what[64];

	snprintf(what, sizeof(what), "the connections of %u rank%s", plan->ranks,
		 plan->ranks == 1 ? "" : "s");
	/* Requests more for further streams and concurrent attempts, without depending on it. */
	limit_descriptors(wanted * NET_STREAMS_MAX, what, err);
	return limit_descriptors(wanted, what, err);
}

static bool has_rank_plan(const struct control_plan *plan)
{
	return plan->plan[0] && strcmp(plan->plan, CONTROL_PLAN_PENDING) != 0;
}

static bool computes(const struct control_plan *plan)
{
	SCOPED_FREE size_t *slots = survey_slots_parse(plan->probe, plan->world);

	return slots || (!plan->bench.collective[0] && !plan->probe[0]);
}

static void wait_start(void *arg)
{
	struct worker *worker = arg;

	pthread_mutex_lock(&worker->lock);
	while (!worker->started)
		pthread_cond_wait(&worker->changed, &worker->lock);
	pthread_mutex_unlock(&worker->lock);
}

static struct net_peer *wait_peers(struct worker *worker)
{
	pthread_mutex_lock(&worker->lock);
	while (!worker->peers)
		pthread_cond_wait(&worker->changed, &worker->lock);
	pthread_mutex_unlock(&worker->lock);
	return listen_peers(&worker->plan, worker->peers);
}

static void send_status(void *arg, const char *report)
{
	const struct worker *worker = arg;

	outbox_send_text(worker->outbox, CONTROL_STATUS, worker->plan.first_rank, report);
}

static const char *await_host_name(void *arg)
{
	struct worker *worker = arg;

	free(wait_peers(worker));
	return worker->peers[worker->plan.first_rank].host;
}

/* Workers that only measure load no data, unless they measure training steps. */
static int load_data(struct worker *worker, struct job *job, struct host_data *data,
		     struct error *err)
{
	const struct control_plan *plan = &worker->plan;

	if (!job->data.entry || !computes(plan))
		return 0;
	log_status_redirect(send_status, worker);
	return host_data_load(data, plan, job, await_host_name, worker, err);
}

/* The hub of ranks that are threads of this process, with the emulated links of the recipe. */
static int make_hub(struct rank_env *env, struct emulator **emulator, struct error *err)
{
	const struct job_params *params = &env->job->params;
	double past_s = env->rank_plan ? env->rank_plan->trained_s : 0;

	if (!PART_AS(&env->job->transport, struct transport)->threads)
		return 0;
	if (params->emulate)
		*emulator = emulator_new(params->emulate, params->emulate_rtt,
					 (int)env->plan->world, &env->job->plan.hosts, past_s, err);
	if (params->emulate && !*emulator)
		return error_prefix(err, "transport.emulate");
	env->hub = net_hub_new((int)env->plan->world);
	net_hub_emulate(env->hub, *emulator);
	return 0;
}

/* Returns after all ranks have ended. */
static void run_threads(struct worker *worker, struct rank_env *env)
{
	void *(*rank_thread)(void *) = worker->plan.bench.collective[0] ? bench_main
				       : worker->plan.probe[0]		? probe_main
				       : job_adopts(env->job)		? adopt_main
				       : job_launches(env->job)		? launch_main
									: rank_train_main;
	uint32_t started = 0;
	struct error err;
	int problem = 0;

	while (started < worker->plan.ranks && problem == 0) {
		struct rank *rank = &worker->ranks[started];

		rank->env = env;
		problem = pthread_create(&rank->thread, NULL, rank_thread, rank);
		started += problem == 0;
	}
	if (problem) {
		error_set(&err, "cannot start the rank threads" LIMIT_THREAD_ADVICE);
		send_failure(worker, &err);
	}
	while (started > 0)
		pthread_join(worker->ranks[--started].thread, NULL);
}

static void run_ranks(struct worker *worker, struct rank_env *env)
{
	struct emulator *emulator = NULL;
	struct error err;

	if (make_hub(env, &emulator, &err) < 0)
		send_failure(worker, &err);
	else
		run_threads(worker, env);
	if (worker->plan.elastic) {
		worker->ended = true;
		for (;;) /* ranks have left their state for the next view, which borrows all this */
			pause();
	}
	if (env->hub)
		net_hub_free(env->hub);
	emulator_free(emulator);
}

/* Thread function: from the plan to the end of all ranks. */
static void *run_plan(void *arg)
{
	struct worker *worker = arg;
	struct job job = { 0 };
	struct host_data data = { 0 };
	struct rank_plan rank_plan = { 0 };
	struct rank_env env = { .job = &job,
				.plan = &worker->plan,
				.train = &data.train,
				.test = &data.test,
				.rank_plan = has_rank_plan(&worker->plan) ? &rank_plan : NULL,
				.outbox = worker->outbox,
				.announcement = &worker->announcement,
				.forks = worker->plan.ranks == 1 ? &worker->forks : NULL,
				.began = clock_now(),
				.wait_start = wait_start,
				.arg = worker };
	struct net_peer *peers = NULL;
	SCOPED_BUF struct buf warning = { 0 };
	struct error err;

	if (worker->owner.owner.given)
		priority_idle();
	if (allow_files(&worker->plan, &err) < 0 ||
	    job_parse(&job, worker->plan.recipe, &err) < 0 ||
	    cache_map_files(&worker->plan, &job, &err) < 0 ||
	    (computes(&worker->plan) && work_copy_map(&worker->plan, &job, &warning, &err) < 0) ||
	    (env.rank_plan &&
	     rank_plan_parse(&rank_plan, worker->plan.plan,
			     (int)job_sync_world(&job, worker->plan.world), &err) < 0) ||
	    listen_all(&worker->plan, worker->ranks, &job, worker->outbox, &err) < 0 ||
	    load_data(worker, &job, &data, &err) < 0) {
		send_failure(worker, &err);
	} else {
		if (warning.length)
			outbox_send_text(worker->outbox, CONTROL_WARNING, worker->plan.first_rank,
					 warning.data);
		if (job_has_program(&job))
			inspector_start(&worker->inspector, worker->ranks, worker->plan.ranks,
					worker->outbox);
		env.inputs = data.inputs;
		worker->announcement.job = job;
		env.peers = peers = wait_peers(worker);
		run_ranks(worker, &env);
	}
	free(peers);
	host_data_release(&data);
	rank_plan_release(&rank_plan);
	job_release(&job);
	worker->ended = true;
	return NULL;
}

/* Names the process after its run, for `ps -o comm` and `dstrain clean`. */
static void show_job(uint64_t job)
{
	char name[16];

	snprintf(name, sizeof(name), "dstrain-%07llx", (unsigned long long)job & 0xfffffff);
	prctl(PR_SET_NAME, name);
}

/* The first process of a run on this host reports the host's other users. */
static void lock_slots(struct worker *worker)
{
	const struct control_plan *plan = &worker->plan;
	SCOPED_FREE char *users = slot_lock_take(plan);

	if (users[0] && plan->first_rank == plan->host_first)
		outbox_send_text(worker->outbox, CONTROL_IN_USE, plan->first_rank, users);
}

static int take_plan(struct worker *worker, const struct control_frame *frame, struct error *err)
{
	pthread_t thread;

	if (worker->planned)
		return error_set(err, "received the run configuration twice (protocol error)");
	if (control_get_plan(&worker->plan, frame, err) < 0 ||
	    confinement_restrict(&worker->plan, err) < 0)
		return -1;
	worker->planned = true;
	show_job(worker->plan.job);
	file_keep_user_umask(worker->plan.umask);
	for (uint32_t i = 0; i < worker->plan.files; i++)
		cache_lease_add(worker->plan.digests[i]);
	lock_slots(worker);
	worker->ranks = xcalloc(worker->plan.ranks, sizeof(*worker->ranks));
	for (uint32_t i = 0; i < worker->plan.ranks; i++)
		rank_init(&worker->ranks[i], &worker->plan, i);
	memory_wipe(worker->plan.key, sizeof(worker->plan.key));
	reexec_plan(&worker->reexec, worker->ranks, worker->plan.ranks);
	contact_set_terms(&worker->contact,
			  &(struct orphan_terms){ worker->plan.run, worker->plan.orphans_s,
						  worker->plan.outlives },
			  worker->plan.patience_s);
	if (pthread_create(&thread, NULL, run_plan, worker) != 0)
		return error_set(err, "cannot start a thread" LIMIT_THREAD_ADVICE);
	pthread_detach(thread); /* it reports its end itself */
	return 0;
}

static int take_peers(struct worker *worker, const struct control_frame *frame, struct error *err)
{
	struct control_address *peers;
	uint32_t count;

	if (control_get_peers(&peers, &count, frame, err) < 0)
		return -1;
	if (count != worker->plan.world)
		return error_set(err, "received %u peer addresses for %u ranks (protocol error)",
				 count, worker->plan.world);
	pthread_mutex_lock(&worker->lock);
	worker->peers = peers;
	pthread_cond_broadcast(&worker->changed);
	pthread_mutex_unlock(&worker->lock);
	return 0;
}

static struct rank *find_rank(struct worker *worker, unsigned rank)
{
	unsigned i = rank - worker->plan.first_rank;

	return i < worker->plan.ranks ? &worker->ranks[i] : NULL;
}

static int worker_take_file(struct worker *worker, const struct control_frame *frame,
			    struct error *err)
{
	struct rank *rank = find_rank(worker, frame->rank);
	struct checkpoint_reader *reader = rank ? rank->reader : NULL;
	struct control_chunk chunk;

	if (!reader)
		return error_set(err, "received an unexpected file for rank %u (protocol error)",
				 frame->rank);
	if (control_get_chunk(&chunk, frame, err) < 0)
		return -1;
	checkpoint_reader_take(reader, &chunk);
	free(chunk.name);
	return 0;
}

static void take_start(struct worker *worker, const struct control_frame *frame)
{
	for (uint32_t i = 0; frame->length && i < worker->plan.ranks; i++)
		worker->ranks[i].store = xstrndup(frame->payload, frame->length);
	pthread_mutex_lock(&worker->lock);
	worker->started = true;
	pthread_cond_broadcast(&worker->changed);
	pthread_mutex_unlock(&worker->lock);
}

static void take_hold(struct worker *worker)
{
	struct buf frames = { 0 };

	for (uint32_t i = 0; i < worker->plan.ranks; i++)
		control_put_number(&frames, CONTROL_HELD, worker->ranks[i].rank,
				   gate_hold(&worker->ranks[i].gate));
	outbox_send(worker->outbox, &frames);
}

/* Handles a message whose payload is a number. */
static int take_number(struct worker *worker, const struct control_frame *frame, struct error *err)
{
	enum gate_stop stop = frame->type == CONTROL_LAST ? GATE_ENDS : GATE_STOPS;
	struct rank *rank = find_rank(worker, frame->rank);
	uint64_t number;

	if (control_get_number(&number, frame, err) < 0)
		return -1;
	switch (frame->type) {
	case CONTROL_RELAY:
		if (!rank)
			return error_set(err,
					 "unexpected relay message for rank %u (protocol error)",
					 frame->rank);
		rank_take_relay(rank, worker->plan.world, number);
		return 0;
	case CONTROL_DROP:
		if (number >= worker->plan.world || find_rank(worker, (unsigned)number))
			return error_set(err, "cannot drop that rank (protocol error)");
		rank_drop(worker->ranks, (int)number);
		return 0;
	case CONTROL_BREAK: reexec_begin(&worker->reexec, number); return 0;
	case CONTROL_FETCH: reexec_fetch(&worker->reexec, number); return 0;
	default: break;
	}
	for (uint32_t i = 0; i < worker->plan.ranks; i++)
		if (frame->type == CONTROL_SAVE)
			gate_save(&worker->ranks[i].gate, (size_t)number);
		else
			gate_close(&worker->ranks[i].gate, (size_t)number, stop);
	return 0;
}

/* Handles a message that belongs to a view. */
static int take_in_view(struct worker *worker, const struct control_frame *frame, struct error *err)
{
	switch (frame->type) {
	case CONTROL_PEERS: return take_peers(worker, frame, err);
	case CONTROL_FILE: return worker_take_file(worker, frame, err);
	case CONTROL_STACK: inspector_request(&worker->inspector, frame->rank); return 0;
	case CONTROL_START: take_start(worker, frame); return 0;
	case CONTROL_SETTLED:
		return adopt_take_plan(&worker->announcement, frame, (int)worker->plan.world, err);
	case CONTROL_HURRY: worker->ranks[0].hurries = true; return 0;
	case CONTROL_HOLD: take_hold(worker); return 0;
	case CONTROL_UNTIL:
	case CONTROL_SAVE:
	case CONTROL_LAST:
	case CONTROL_RELAY:
	case CONTROL_DROP:
	case CONTROL_BREAK: return take_number(worker, frame, err);
	default:
		return error_set(err, "unexpected control message of type %d (protocol error)",
				 (int)frame->type);
	}
}

static int worker_take(struct worker *worker, const struct control_frame *frame, struct error *err)
{
	switch (frame->type) {
	case CONTROL_PLAN: return take_plan(worker, frame, err);
	case CONTROL_BEAT: return 0;
	case CONTROL_ABORT: cache_lease_end(); _exit(1);
	case CONTROL_DETACH: contact_detach(&worker->contact); return 0;
	default: break;
	}
	if (worker->planned || (frame->type < CONTROL_PLAN && frame->type != CONTROL_FILE))
		return take_in_view(worker, frame, err);
	/* Other messages were meant for the view that this worker has left. */
	return frame->type == CONTROL_FETCH ? take_number(worker, frame, err) : 0;
}

static bool has_finished(const struct worker *worker)
{
	if (!worker->planned)
		return false;
	for (uint32_t i = 0; i < worker->plan.ranks; i++)
		if (!worker->ranks[i].done)
			return false;
	return true;
}

/* Exits without destructors: ranks may still compute, and none of their results are needed. */
static _Noreturn void worker_exit(struct worker *worker)
{
	bool ended = worker->ended;

	if (ended)
		fork_server_end(&worker->forks);
	cache_lease_end();
	_exit(ended ? 0 : 1);
}

/* Processes all complete frames. */
static void take_all(struct worker *worker, struct control_reader *reader)
{
	struct control_frame frame;
	struct error err;
	int status;

	while ((status = control_next(reader, &frame, &err)) != 0) {
		if (status < 0 || worker_take(worker, &frame, &err) < 0) {
			log_error("%s", err.text);
			_exit(1);
		}
	}
}

/* Waits for messages until the deadline, and handles them. */
static void worker_listen(struct worker *worker, struct control_reader *reader, double deadline)
{
	struct contact *contact = &worker->contact;

	contact_read(contact, &reader->in, deadline);
	take_all(worker, reader);
	switch (contact_verdict(contact, worker->planned, has_finished(worker))) {
	case CONTACT_STAY: break;
	case CONTACT_LEAVE: reexec_begin(&worker->reexec, UINT64_MAX); break;
	case CONTACT_EXIT: worker_exit(worker);
	}
}

_Noreturn void worker_main(int in, int out, const struct orphan_terms *terms, bool adopted)
{
	struct worker worker = { 0 };
	struct control_reader reader = { .in = { .secret = true } };
	double beat = 0; /* sends the first heartbeat at once */
	struct error err;

	limit_core_dumps();
	owner_watch_open(&worker.owner);
	/* A copy, so that pending output never reaches the streams of an adopter. */
	worker.outbox = outbox_new(fcntl(out, F_DUPFD_CLOEXEC, 0), &err);
	if (!worker.outbox) {
		log_error("%s", err.text);
		_exit(1);
	}
	pthread_mutex_init(&worker.lock, NULL);
	pthread_cond_init(&worker.changed, NULL);
	worker.reexec.outbox = worker.outbox;
	worker.reexec.forks = &worker.forks;
	fork_server_inherit(&worker.forks);
	worker.reexec.memory_count = checkpoint_memory_inherit(&worker.reexec.memories);
	contact_init(&worker.contact, in, worker.outbox, terms, adopted);
	if (adopted)
		reexec_report(&worker.reexec);
	worker.kills_file = contact_send_hello(&worker.contact);
	for (;;) {
		double wait_s = worker.reexec.begun ? REEXEC_S : CONTROL_BEAT_S;

		if (worker.reexec.done)
			reexec_execute(&worker.reexec, &worker.contact.terms, worker.contact.lost);
		worker_listen(&worker, &reader, fmin(beat + CONTROL_BEAT_S, clock_now() + wait_s));
		if (clock_now() >= beat + CONTROL_BEAT_S) {
			beat = clock_now();
			send_beat(&worker);
			if (worker.planned && !worker.reexec.begun)
				owner_watch_report(&worker.owner, &worker.plan, worker.outbox);
		}
	}
}
