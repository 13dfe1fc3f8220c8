/* Executes the decisions of a queue, each after writing it to the journal. */
#include "lib/queue/dispatch.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts_load.h"
#include "lib/queue/decision.h"
#include "lib/queue/gpus.h"
#include "lib/queue/job_queue.h"
#include "lib/queue/live.h"
#include "lib/queue/machines.h"
#include "lib/queue/queue_lock.h"
#include "lib/queue/spawn.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/lock.h"
#include "lib/system/log.h"

#define FRESH_S 1.0 /* maximum age of a machine's reply when a job is chosen to start */

enum { NAMES = 10000 };

/* Writes the hosts with the slots that the job has; NULL: failed. Caller frees the path. */
static char *write_hosts(const struct job_queue *queue, const struct queue_job *job,
			 struct error *err)
{
	SCOPED_FREE char *all = job_queue_file(queue, job->id, "all-hosts.yaml");
	SCOPED_FREE char *path = job_queue_file(queue, job->id, "hosts.yaml");
	SCOPED(hosts_release) struct hosts hosts = { 0 };
	struct hosts some = { 0 };
	SCOPED_BUF struct buf text = { 0 };

	if (hosts_load_stored(&hosts, all, err) < 0)
		return NULL;
	for (size_t i = 0; i < job->host_count; i++)
		if (job->hosts[i].loaned &&
		    queue_loan_load(&hosts, queue_loan_of(queue, job->hosts[i].machine), err) < 0)
			return NULL;
	some.entries = xcalloc(job->host_count, sizeof(*some.entries));
	for (size_t i = 0; i < hosts.count && i < job->host_count; i++) {
		if (!job->hosts[i].has)
			continue;
		some.entries[some.count] = hosts.entries[i]; /* borrowed */
		some.entries[some.count].slots = job->hosts[i].has;
		if (job->hosts[i].gpus)
			some.entries[some.count].gpus = job->hosts[i].gpus;
		some.count++;
	}
	hosts_print(&some, &text);
	free(some.entries);
	return file_write(path, text.data, text.length, err) == 0 ? TAKE(path) : NULL;
}

/* True if another job has or had the directory. */
static bool is_taken(const struct job_queue *queue, const char *dir)
{
	for (size_t i = 0; i < queue->count; i++)
		if (queue->jobs[i].run_dir && strcmp(queue->jobs[i].run_dir, dir) == 0)
			return true;
	return false;
}

/* Directory for the job's run, as `dstrain run` would name it. Caller frees. */
static char *choose_dir(const struct job_queue *queue, const struct queue_job *job)
{
	const char *given = json_get_text(job->facts, "run_dir");
	const char *from = json_get_text(job->facts, "directory");

	if (job->run_dir || given)
		return xstrdup(job->run_dir ? job->run_dir : given);
	for (unsigned i = 1; i < NAMES; i++) {
		SCOPED_FREE char *dir = i == 1 ? xasprintf("%s/runs/%s", from, job->name)
					       : xasprintf("%s/runs/%s-%u", from, job->name, i);

		if (!file_exists(dir) && !is_taken(queue, dir))
			return TAKE(dir);
	}
	return xasprintf("%s/runs/%s-job-%u", from, job->name, job->id);
}

static struct json *new_event(const struct queue_decision *decision, size_t i, const char *name)
{
	const struct queue_job *job = &decision->queue->jobs[i];
	struct json *event = journal_event(name, job->id);
	struct json *slots = json_add_object(event, "slots");
	SCOPED_JSON struct json *gpus = json_object_new();

	for (size_t k = 0; k < job->host_count; k++) {
		const struct machine *machine =
			machines_find(decision->machines, job->hosts[k].machine);
		size_t given = decision->jobs[i].slots[k];
		SCOPED_FREE char *list =
			given ? gpus_choose(decision->queue, machine, job, k, given) : NULL;

		if (given)
			json_add_count(slots, job->hosts[k].name, given);
		if (list)
			json_add_text(gpus, job->hosts[k].name, list);
	}
	if (json_size(gpus))
		json_add(event, "gpus", TAKE(gpus));
	json_add_text(event, "why", decision->jobs[i].why);
	return event;
}

/* Writes the event and applies it to the queue. Returns NULL without writing if the job or the
 * loans have changed since the decision, for example because the job has ended or was removed. */
static struct queue_job *note(const struct dispatch_env *env, size_t i, struct json *event)
{
	struct job_queue *queue = env->queue;
	const struct queue_job before = queue->jobs[i];
	struct queue_job *job = NULL;
	struct error err;
	size_t loan_events = queue->loan_events;
	int status = job_queue_lock(queue, &err);

	if (status == 0 && queue->loan_events == loan_events)
		job = job_queue_find(queue, before.id);
	if (job && (job->state != before.state || job->held != before.held))
		job = NULL;
	if (job)
		status = journal_add(&queue->journal, event, &err);
	journal_unlock(&queue->journal);
	json_free(event);
	if (status >= 0 && job_queue_read(queue, &err) >= 0)
		return job ? job_queue_find(queue, before.id) : NULL;
	log_error("%s", err.text);
	return NULL;
}

static void dispatch_start(const struct dispatch_env *env, const struct queue_decision *decision,
			   size_t i)
{
	struct queue_job *job = &env->queue->jobs[i];
	struct json *event = new_event(decision, i, "start");
	struct live *live = lives_get(env->lives, job->id);
	struct error err;
	SCOPED_FREE char *hosts = NULL;

	if (!queue_job_command(job)) {
		SCOPED_FREE char *dir = choose_dir(env->queue, job);

		json_add_text(event, "run_dir", dir);
	}
	job = note(env, i, event);
	if (!job)
		return;
	log_info("job %u, %s: starting; ranks: %zu", job->id, job->name, queue_job_slots(job));
	hosts = write_hosts(env->queue, job, &err);
	live->trains = live->stopping = false;
	live->resized = live->looked = live->since = live->starting = 0;
	live->process = hosts ? spawn_job(env->queue, job, &err) : 0;
	if (live->process <= 0) {
		live->process = 0;
		log_error("cannot start job %u: %s", job->id, err.text);
		job_queue_note(env->queue, "interrupted", job->id, err.text, &err);
	}
}

void dispatch_resize(const struct dispatch_env *env, const struct queue_job *job)
{
	struct error err = { .text = "" };
	struct live *live;
	SCOPED_FREE char *hosts = NULL;

	if (!job)
		return;
	log_info("job %u, %s: resizing; ranks: %zu", job->id, job->name, queue_job_slots(job));
	live = lives_get(env->lives, job->id);
	live->resized = clock_now();
	hosts = write_hosts(env->queue, job, &err);
	if (!hosts)
		log_error("%s", err.text);
	else if (live_resize(job, hosts) != 0) /* it starts again with these hosts */
		job_queue_note(env->queue, "yield", job->id, "moving to other hosts", &err);
}

bool dispatch_is_alive(const struct dispatch_env *env, const struct queue_job *job)
{
	struct live *live = lives_get(env->lives, job->id);
	SCOPED_FREE char *path = NULL;

	if (live->process && waitpid(live->process, NULL, WNOHANG) == 0)
		return true;
	live->process = 0;
	if (job->state != QUEUE_RUNNING && !job->stops)
		return false;
	path = job_queue_file(env->queue, job->id, QUEUE_JOB_LOCK);
	return lock_is_held(path, NULL);
}

/* Returns false if the job's process does not run on this machine, or not yet. */
static bool stop_command(const struct job_queue *queue, const struct queue_job *job)
{
	SCOPED_FREE char *path = job_queue_file(queue, job->id, QUEUE_JOB_LOCK);
	int pid = queue_lock_local_pid(path);

	return pid && kill(pid, SIGTERM) == 0;
}

void dispatch_stop(const struct dispatch_env *env)
{
	for (size_t i = 0; i < env->queue->count; i++) {
		const struct queue_job *job = &env->queue->jobs[i];
		struct live *live = job->stops ? lives_get(env->lives, job->id) : NULL;

		if (live && !live->stopping)
			live->stopping = queue_job_command(job) ? stop_command(env->queue, job)
								: live_stop(job) == 0;
	}
}

/* True if the job's new machines have answered since it was chosen. Otherwise requests that. */
static bool are_fresh(const struct dispatch_env *env, const struct queue_decision *decision,
		      size_t i)
{
	const struct queue_job *job = &env->queue->jobs[i];
	struct live *live = lives_get(env->lives, job->id);
	bool fresh = true;

	live->chosen = live->chosen > 0 ? live->chosen : clock_now();
	for (size_t k = 0; k < job->host_count; k++) {
		struct machine *machine = machines_find(decision->machines, job->hosts[k].machine);

		if (decision->jobs[i].slots[k] <= job->hosts[k].has ||
		    machine->asked > live->chosen - FRESH_S)
			continue;
		machine->needed = machine->asked;
		fresh = false;
	}
	return fresh;
}

/* True if this queue has claimed the slots that the job is to get, and no other job uses them. */
static bool are_free(const struct dispatch_env *env, const struct queue_decision *decision,
		     size_t i)
{
	const struct queue_job *job = &env->queue->jobs[i];

	for (size_t k = 0; k < job->host_count; k++) {
		const struct machine *machine =
			machines_find(decision->machines, job->hosts[k].machine);
		size_t used = decision->jobs[i].slots[k];

		if (!used)
			continue;
		for (size_t o = 0; o < env->queue->count; o++) {
			const struct queue_job *other = &env->queue->jobs[o];

			for (size_t h = 0; o != i && h < other->host_count; h++) {
				if (strcmp(other->hosts[h].machine, machine->name) != 0)
					continue;
				used += other->hosts[h].has;
				if (other->state == QUEUE_RUNNING &&
				    live_changes(lives_get(env->lives, other->id)))
					return false;
			}
		}
		if (used > machine_usable(machine) ||
		    (used > machine->granted && decision->jobs[i].slots[k] > job->hosts[k].has))
			return false;
	}
	return true;
}

static bool is_changed(const struct queue_job *job, const size_t *slots, bool *grows)
{
	bool changed = false;

	*grows = false;
	for (size_t k = 0; k < job->host_count; k++) {
		changed |= job->hosts[k].has != slots[k];
		*grows |= slots[k] > job->hosts[k].has;
	}
	return changed;
}

/* True if a running job would only add slots while another job is about to start. The resize could
 * delay that start, which waits for all changes on its machines. */
static bool defers_growth(const struct queue_decision *decision, size_t i)
{
	const struct queue_job *jobs = decision->queue->jobs;

	for (size_t k = 0; k < jobs[i].host_count; k++)
		if (decision->jobs[i].slots[k] < jobs[i].hosts[k].has)
			return false;
	for (size_t other = 0; other < decision->count; other++)
		if (jobs[other].state == QUEUE_WAITING && decision_slots(decision, other))
			return true;
	return false;
}

void dispatch(const struct dispatch_env *env, const struct queue_decision *decision)
{
	size_t loan_events = env->queue->loan_events; /* a further event outdates the decision */

	for (int growth = 0; growth < 2; growth++) /* free slots first */
		for (size_t i = 0; i < decision->count && env->queue->loan_events == loan_events;
		     i++) {
			const struct queue_job *job = &env->queue->jobs[i];
			const struct decision_job *wanted = &decision->jobs[i];
			size_t slots = decision_slots(decision, i), has = queue_job_slots(job);
			bool grows = false;
			bool changes = !wanted->fixed && !queue_job_is_over(job) &&
				       is_changed(job, wanted->slots, &grows);

			if (!grows)
				lives_get(env->lives, job->id)->chosen = 0;
			if (!changes || grows != growth || (has && defers_growth(decision, i)) ||
			    (grows &&
			     (!are_free(env, decision, i) || !are_fresh(env, decision, i))))
				continue;
			if (!has)
				dispatch_start(env, decision, i);
			else if (slots && json_get_bool(job->facts, "elastic", false))
				dispatch_resize(env,
						note(env, i, new_event(decision, i, "resize")));
			else if ((job = note(env, i, new_event(decision, i, "yield"))))
				log_info("job %u, %s: pausing: %s", job->id, job->name,
					 job->why ? job->why : "");
		}
}
