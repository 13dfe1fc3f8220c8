/* The process that runs a user's queue. */
#define _DEFAULT_SOURCE /* realpath */
#include "cmd/queue/serve.h"

#include <math.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/inotify.h>
#include <unistd.h>

#include "cmd/cli/cmd.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/hosts/ssh_config.h"
#include "lib/queue/claims.h"
#include "lib/queue/decision.h"
#include "lib/queue/dispatch.h"
#include "lib/queue/job_process.h"
#include "lib/queue/job_queue.h"
#include "lib/queue/leftovers.h"
#include "lib/queue/live.h"
#include "lib/queue/machines.h"
#include "lib/queue/process_limits.h"
#include "lib/queue/queue_lock.h"
#include "lib/queue/spawn.h"
#include "lib/schedule/policy.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/lock.h"
#include "lib/system/log.h"
#include "lib/system/stop.h"

#define VIEW	 "view.json"
#define LOOK_S	 5.0 /* longest interval between two polls of the runs */
#define SOON_S	 0.2 /* while some are starting, stopping, or changing their hosts */
#define WAIT_S	 1.0 /* while a job waits for other users, a back-off or old workers */
#define ANSWER_S 2.0 /* a job starts without machines that have not answered by then */
#define USUAL_S	 600.0
#define PAUSE_S	 2.0	 /* that a run loses when its hosts change */
#define KEPT_S	 86400.0 /* jobs that are over stay in the journal */

#define LOCK_FILE   "serve.lock"
#define PROBE_S	    0.1 /* other commands hold the lock for an instant to test it */
#define STOP_S	    30.0
#define LOCK_LOOK_S 0.01

struct server {
	struct job_queue *queue;
	struct machines machines;
	struct lives lives;
	struct lock *lock;
	int watch;
	struct dispatch_env env;
	char *view; /* as last written; NULL: not yet */
};

void queue_serve_start(struct job_queue *queue)
{
	struct error err;

	if (server_is_active(queue))
		return;
	if (job_queue_read(queue, &err) < 0 ||
	    (job_queue_is_busy(queue) && spawn_server(queue, &err) < 0))
		log_error("%s", err.text);
}

struct json *queue_serve_view(const struct job_queue *queue)
{
	SCOPED_FREE char *path = path_join(queue->journal.dir, VIEW);

	return file_read_json(path, SIZE_MAX / 2);
}

const struct schedule_policy *queue_serve_policy(const struct job_queue *queue, struct error *err)
{
	SCOPED_FREE char *path = path_join(queue->journal.dir, QUEUE_POLICY_FILE);
	SCOPED_BUF struct buf name = { 0 };

	if (file_read(&name, path, 1024, IGNORE_ERROR) < 0 && !file_exists(path))
		return (const void *)schedule_policies.entries[0];
	if (name.length)
		name.data[strcspn(name.data, " \r\n")] = '\0';
	error_file(err, path, "names no policy; set one with `dstrain queue policy NAME`");
	return (const void *)registry_find(&schedule_policies, buf_text(&name));
}

/* Ends the attempts of jobs whose process is gone, as after a reboot. */
static void find_interrupted(struct server *server)
{
	for (size_t i = 0; i < server->queue->count; i++) {
		const struct queue_job *job = &server->queue->jobs[i];

		if (!dispatch_is_alive(&server->env, job) &&
		    (job->state == QUEUE_RUNNING || job->stops))
			job_process_recover(server->queue, job->id);
	}
	job_queue_read(server->queue, IGNORE_ERROR);
}

/* Stops jobs that their users paused or removed. */
static void stop_paused(struct server *server)
{
	struct error err;

	for (size_t i = 0; i < server->queue->count; i++) {
		const struct queue_job *job = &server->queue->jobs[i];

		if (job->state == QUEUE_RUNNING && job->held && !job->stops &&
		    !queue_job_command(job) &&
		    job_queue_note(server->queue, "yield", job->id, "paused by the user", &err) < 0)
			log_error("%s", err.text);
	}
	job_queue_read(server->queue, &err);
}

/* True while the machines of a waiting job may still reply, so that it starts on all of them. */
static bool is_asking(const struct server *server, const struct queue_job *job)
{
	for (size_t i = 0; i < job->host_count; i++) {
		const struct machine *machine =
			machines_find(&server->machines, job->hosts[i].machine);

		if (machine && machine->loaned && clock_wall() > job->changed + ANSWER_S)
			continue; /* other jobs would take the slots that are being freed for it */
		if (machine && machine->asked == 0 && clock_now() < machine->began + ANSWER_S)
			return true;
	}
	return false;
}

/* Time until the next turn, unless an event comes first. */
static double idle_s(struct server *server)
{
	double wait_s = LOOK_S, now = clock_wall();

	for (size_t i = 0; i < server->machines.count; i++)
		if (server->machines.entries[i].claim.waits)
			wait_s = WAIT_S;
	for (size_t i = 0; i < server->queue->count; i++) {
		const struct queue_job *job = &server->queue->jobs[i];
		const struct live *live = lives_get(&server->lives, job->id);

		if (job->stops || (job->state == QUEUE_WAITING && is_asking(server, job)) ||
		    (job->state == QUEUE_RUNNING && job->run_dir &&
		     (!live->trains || live_changes(live) || live->starting > 0 ||
		      !live->times.measured)))
			return SOON_S;
		if (job->aborted && queue_job_is_ready(job, INFINITY))
			wait_s = fmin(wait_s, WAIT_S);
		if (job->state == QUEUE_WAITING && job->retry_at > now)
			wait_s = fmin(wait_s, job->retry_at - now);
	}
	return wait_s;
}

/* Takes the reclaimed hosts from a job that the decision has left alone, so that the lender never
 * waits for other jobs. The job pauses if too few slots remain. */
static void vacate(const struct server *server, struct queue_decision *decision, size_t i)
{
	const struct queue_job *job = &server->queue->jobs[i];
	struct decision_job *out = &decision->jobs[i];

	for (size_t k = 0; !job->stops && k < job->host_count; k++) {
		if (!job->hosts[k].has ||
		    !machines_find(&server->machines, job->hosts[k].machine)->reclaimed)
			continue;
		out->slots[k] = 0;
		out->fixed = false;
		free(out->why);
		out->why = xasprintf("%s is being reclaimed", job->hosts[k].name);
		if (decision_slots(decision, i) < job->least)
			memset(out->slots, 0, job->host_count * sizeof(*out->slots));
	}
}

/* True if the job keeps its slots for now, or gets none. */
static bool is_fixed(struct server *server, const struct queue_job *job, double now)
{
	const struct live *live = lives_get(&server->lives, job->id);

	for (size_t i = 0; i < job->host_count; i++) {
		const struct machine *machine =
			machines_find(&server->machines, job->hosts[i].machine);

		/* A new server has had no reply yet. */
		if (job->hosts[i].has && (machine->reclaimed || machine->asked == 0))
			return true;
	}
	if (!queue_job_slots(job))
		return !queue_job_is_ready(job, now) || is_asking(server, job) ||
		       leftovers_may_run(&server->machines, job, NULL);
	return queue_job_command(job) || job->stops || queue_job_is_over(job) || !live->trains ||
	       live_changes(live);
}

/* Mean duration of the jobs that are known. */
static double usual_s(const struct queue_decision *decision)
{
	double sum_s = 0;
	size_t count = 0;

	for (size_t i = 0; i < decision->count; i++) {
		const struct decision_job *job = &decision->jobs[i];

		if (job->times.measured && job->steps_left > 0) {
			size_t least = decision->queue->jobs[i].least;
			SCOPED_FREE double *step_s = step_times_fill(&job->times, least);

			sum_s += (job->steps_done + job->steps_left) * step_s[least];
			count++;
		}
	}
	return count ? sum_s / (double)count : USUAL_S;
}

static struct queue_decision decide_all(struct server *server)
{
	const struct job_queue *queue = server->queue;
	struct queue_decision decision = { .queue = queue,
					   .machines = &server->machines,
					   .jobs = xcalloc(queue->count + 1,
							   sizeof(*decision.jobs)),
					   .count = queue->count,
					   .policy = queue_serve_policy(queue, IGNORE_ERROR),
					   .pause_s = PAUSE_S,
					   .now = clock_wall() };

	for (size_t i = 0; i < queue->count; i++) {
		const struct queue_job *job = &queue->jobs[i];
		const struct live *live = lives_get(&server->lives, job->id);
		double steps =
			live->steps ? (double)live->steps : json_get_real(job->facts, "steps", NAN);
		double left = steps - (double)live->step;

		decision.jobs[i] = (struct decision_job){
			.fixed = is_fixed(server, job, decision.now),
			.steps_left = left >= 0 ? left * live->scale : NAN,
			.steps_done = live->first_batch > 0 ? live->done : (double)live->step,
			.duration_s = json_get_real(job->facts, "duration_s", 0),
			.restart_s = live->restart_s,
			.times = live->times,
		};
	}
	decision.usual_s = usual_s(&decision);
	decide(&decision);
	for (size_t i = 0; i < queue->count; i++)
		vacate(server, &decision, i);
	return decision;
}

/* Adds the expected end, and the time that is left with the slots that the job has or can have. */
static void add_times(struct json *json, const struct queue_job *job,
		      const struct decision_job *decided, double now)
{
	size_t slots = queue_job_slots(job) ? queue_job_slots(job) : job->most;
	SCOPED_FREE double *step_s = NULL;

	if (isnan(decided->steps_left) || !decided->times.measured)
		return;
	step_s = step_times_fill(&decided->times, slots);
	json_add_real(json, "left_s", decided->steps_left * step_s[slots]);
	if (!isnan(decided->ends_s))
		json_add_real(json, "ends", now + decided->ends_s);
}

static struct json *view_job(struct server *server, const struct queue_decision *decision, size_t i)
{
	const struct queue_job *job = &server->queue->jobs[i];
	const struct live *live = lives_get(&server->lives, job->id);
	struct json *json = json_object_new();
	SCOPED_BUF struct buf why = { 0 };

	live_put(live, json);
	if (live->step)
		json_add_count(json, "trains_in", live->trains ? job->starts : 0);
	add_times(json, job, &decision->jobs[i], decision->now);
	if (live->lost && queue_job_slots(job))
		json_add_text(json, "why", live->lost);
	else if (decision->jobs[i].why)
		json_add_text(json, "why", decision->jobs[i].why);
	else if (!queue_job_slots(job) && is_asking(server, job))
		json_add_text(json, "why", "checking its hosts");
	else if (leftovers_may_run(&server->machines, job, &why))
		json_add_text(json, "why", buf_text(&why));
	return json;
}

/* Lists the reclaimed hosts to which this server no longer logs in. */
static void add_withdrawn(struct json *hosts, const struct server *server)
{
	for (size_t i = 0; i < server->queue->loan_count; i++) {
		const struct queue_loan *loan = &server->queue->loans[i];
		const struct machine *machine = machines_find(&server->machines, loan->machine);

		if (loan->state == LOAN_RECLAIMING &&
		    (!machine || (machine->reclaimed && !machine->query && !machine->sent.slots)))
			json_add_bool(hosts, loan->name, true);
	}
}

/* Writes the state that `dstrain queue` shows, if it has changed. */
static void show(struct server *server, const struct queue_decision *decision)
{
	SCOPED_JSON struct json *view = json_object_new();
	struct json *jobs = json_add_object(view, "jobs");
	SCOPED_BUF struct buf text = { 0 };
	struct error err;

	for (size_t i = 0; i < decision->count; i++) {
		const struct queue_job *job = &server->queue->jobs[i];
		SCOPED_JSON struct json *json = NULL;

		if (queue_job_is_over(job))
			continue;
		json = view_job(server, decision, i);
		if (json_size(json))
			json_add(jobs, units_format("%u", job->id).text, TAKE(json));
	}
	add_withdrawn(json_add_object(view, "withdrawn"), server);
	json_print(view, 0, &text);
	if (!server->view || strcmp(text.data, server->view) != 0) {
		SCOPED_FREE char *path = path_join(server->queue->journal.dir, VIEW);

		if (file_write_unsynced(path, text.data, text.length, &err) < 0)
			log_warn("%s", err.text);
		free(server->view);
		server->view = buf_take(&text);
	}
}

/* Performs one iteration of the server. */
static void serve_turn(struct server *server)
{
	struct queue_decision decision;

	find_interrupted(server);
	stop_paused(server);
	dispatch_stop(&server->env);
	machines_update(&server->machines, server->queue);
	machines_take(&server->machines);
	lives_poll(&server->lives, server->queue);
	claims_take_turns(&server->machines, server->queue, clock_now());
	decision = decide_all(server);
	claims_update(&server->machines, &decision, clock_now());
	dispatch(&server->env, &decision);
	machines_query(&server->machines, server->queue);
	show(server, &decision);
	decision_release(&decision);
	free(decision.jobs);
}

/* Waits for a journal event, a reply from a machine or a timeout. */
static void await_change(struct server *server)
{
	double wait_s = idle_s(server);
	struct pollfd polls[] = {
		{ .fd = server->watch, .events = POLLIN },
		{ .fd = machines_poll(&server->machines), .events = POLLIN },
		{ .fd = stop_fd(), .events = POLLIN },
	};
	char events[4096];

	poll(polls, ARRAY_SIZE(polls), (int)ceil(wait_s * 1e3));
	if (polls[0].revents && read(server->watch, events, sizeof(events)) < 0)
		log_debug("cannot create the event loop");
}

/* True once nothing is left to do. `dstrain queue add` adds a job under the same lock, and then
 * checks whether this process still holds the server lock. */
static bool leave(struct server *server)
{
	bool leaves = false;
	struct error err;

	if (job_queue_is_busy(server->queue) || machines_are_busy(&server->machines))
		return false;
	for (size_t i = 0; i < server->machines.count; i++)
		if (server->machines.entries[i].sent.slots ||
		    server->machines.entries[i].sent.waits)
			return false; /* the next turn withdraws the claim */
	if (job_queue_lock(server->queue, &err) == 0 && !job_queue_is_busy(server->queue)) {
		job_queue_prune(server->queue, clock_wall() - KEPT_S);
		lock_release(TAKE(server->lock));
		leaves = true;
	}
	journal_unlock(&server->queue->journal);
	return leaves;
}

/* Restores the measurements of an earlier server. */
static void remember(struct server *server)
{
	SCOPED_JSON struct json *view = queue_serve_view(server->queue);
	const struct json *jobs = json_get(view, "jobs");

	for (size_t i = 0; i < json_size(jobs); i++) {
		uint64_t id;

		if (units_count(&id, json_key_at(jobs, i), IGNORE_ERROR) == 0 && id <= UINT32_MAX)
			live_take(lives_get(&server->lives, (unsigned)id), json_at(jobs, i));
	}
}

/* An earlier server may have died after it recorded that a job leaves a loan, and not sent that. */
static void resend_resizes(struct server *server)
{
	for (size_t i = 0; i < server->queue->count; i++) {
		const struct queue_job *job = &server->queue->jobs[i];
		bool left = false;

		for (size_t k = 0; k < job->host_count; k++)
			left |= job->hosts[k].loaned && job->hosts[k].used && !job->hosts[k].has;
		if (left && job->state == QUEUE_RUNNING && !job->stops)
			dispatch_resize(&server->env, job);
	}
}

/* Descriptor that is readable after a change; -1: none, and changes are noticed later. */
static int watch_journal(const struct job_queue *queue)
{
	int watch = inotify_init1(IN_CLOEXEC | IN_NONBLOCK);
	SCOPED_FREE char *path = path_join(queue->journal.dir, JOURNAL_FILE);

	if (watch >= 0 && inotify_add_watch(watch, path, IN_MODIFY) < 0)
		file_close(&watch);
	return watch;
}

int queue_serve(struct job_queue *queue)
{
	SCOPED_FREE char *lock = path_join(queue->journal.dir, LOCK_FILE);
	struct server server = { .queue = queue, .watch = -1, .env = { queue, &server.lives } };
	struct error err;
	int watchdog = spawn_watchdog();

	stop_install(true);
	server.lock = queue_lock_take(lock, PROBE_S);
	if (!server.lock) {
		log_info("the queue server is already running");
		spawn_dismiss_watchdog(watchdog);
		return EXIT_DONE;
	}
	server.machines.own = ssh_login_here();
	remember(&server);
	resend_resizes(&server);
	server.watch = watch_journal(queue);
	while (!stop_signal() && !lock_is_lost(server.lock) && file_exists(queue->journal.dir) &&
	       !leave(&server)) {
		serve_turn(&server);
		if (job_queue_is_busy(queue) || machines_are_busy(&server.machines))
			await_change(&server);
		if (job_queue_read(queue, &err) < 0)
			log_error("%s", err.text);
	}
	machines_release(&server.machines);
	lives_release(&server.lives);
	free(server.view);
	file_close(&server.watch);
	lock_release(server.lock);
	spawn_dismiss_watchdog(watchdog);
	return EXIT_DONE;
}

bool server_is_active(const struct job_queue *queue)
{
	SCOPED_FREE char *path = path_join(queue->journal.dir, LOCK_FILE);

	return lock_is_held(path, NULL);
}

static bool has_deleted_program(int pid)
{
	SCOPED_FREE char *link = xasprintf("/proc/%d/exe", pid), *program = realpath(link, NULL);

	return !program;
}

/* A process can only lower its priority and hard limits. So the least restricted process should be
 * the server; if neither is less restricted in every respect, the server stays. */
static bool is_too_restricted(int pid)
{
	SCOPED_JSON struct json *ours = process_limits_of(0), *servers = process_limits_of(pid);
	const char *missing = process_limits_exceed(ours, servers);
	bool replace = missing && !process_limits_exceed(servers, ours);

	if (missing && !replace)
		log_warn("the queue server runs with a stricter %s than this shell, and the job "
			 "may inherit that limit; to restart the server, add a job from a shell "
			 "without nice or ulimit restrictions",
			 missing);
	return replace;
}

/* Earlier releases record no holder. Neither has a new server in its first instant. */
static bool is_earlier_release(const char *path)
{
	double deadline = clock_now() + PROBE_S;
	struct lock_holder holder;

	while (lock_is_held(path, &holder) && !holder.pid) {
		if (clock_now() >= deadline)
			return true;
		clock_sleep(LOCK_LOOK_S);
	}
	return false;
}

int server_retire(const struct job_queue *queue, bool chained, struct error *err)
{
	SCOPED_FREE char *path = path_join(queue->journal.dir, LOCK_FILE);
	bool earlier = is_earlier_release(path);
	int pid = queue_lock_local_pid(path);
	double deadline = clock_now() + STOP_S;

	if (pid && (earlier || has_deleted_program(pid) || is_too_restricted(pid)) &&
	    kill(pid, SIGTERM) == 0)
		while (queue_lock_local_pid(path) == pid && clock_now() < deadline)
			clock_sleep(LOCK_LOOK_S);
	if (earlier && chained && is_earlier_release(path))
		return error_set(err,
				 "the running queue server (lock file '%s') is from an older "
				 "version of dstrain that ignores --after and --retries; stop "
				 "the server on the machine where it runs",
				 path);
	return 0;
}
