/* The process of a job. */
#include "lib/queue/job_process.h"

#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/units.h"
#include "lib/base/utf8.h"
#include "lib/config/words.h"
#include "lib/elastic/orphans.h"
#include "lib/hosts/ssh_config.h"
#include "lib/protocol/control.h"
#include "lib/protocol/exit_status.h"
#include "lib/protocol/slot_lock.h"
#include "lib/queue/job_queue.h"
#include "lib/queue/leftovers.h"
#include "lib/queue/process_limits.h"
#include "lib/queue/queue_lock.h"
#include "lib/rundir/notify.h"
#include "lib/rundir/run_file.h"
#include "lib/rundir/rundir.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/lock.h"
#include "lib/system/log.h"
#include "lib/system/process.h"
#include "lib/system/stop.h"

#define LOOK_S	 0.1
#define LOCK_S	 2.0	    /* the previous attempt may still hold the lock for an instant */
#define CLOSED_S 10.0	    /* grace period of a command after SIGTERM */
#define END_FILE "end.json" /* copy of the last "end" event */

enum { TAIL = 2048, STOPPED = 128 + SIGTERM };

static bool has_mark(const struct queue_job *job)
{
	SCOPED_FREE char *key = queue_job_key(job);

	return rundir_created_by(job->run_dir, key);
}

bool job_run_is_own(const struct queue_job *job)
{
	return job->run_dir && (!json_get_bool(job->facts, "new_run", false) || has_mark(job));
}

/* True if workers of the job's run may be waiting for a new orchestrator (--orphans). */
static bool job_run_has_orphans(const struct queue_job *job)
{
	return json_get(job->facts, "orphans") && job_run_is_own(job) &&
	       orphans_may_wait(job->run_dir);
}

/* Earlier releases left no mark, and accepted one directory for two jobs: the first job owns it. */
static bool is_shared(const struct job_queue *queue, const struct queue_job *job)
{
	if (json_get(job->facts, "new_run") || has_mark(job))
		return false;
	for (const struct queue_job *other = queue->jobs; other < job; other++)
		if (other->run_dir && other->state != QUEUE_REMOVED &&
		    other->state != QUEUE_FAILED && strcmp(other->run_dir, job->run_dir) == 0)
			return true;
	return false;
}

static bool can_resume(const struct job_queue *queue, const struct queue_job *job)
{
	if (!job_run_is_own(job) || is_shared(queue, job))
		return false;
	return rundir_has_checkpoint(job->run_dir) || orphans_may_wait(job->run_dir) ||
	       (has_mark(job) && rundir_launches(job->run_dir));
}

/* Builds the command line that resumes the job's run, or else clears its results and starts it. If
 * the directory has other contents, `dstrain run` refuses it. */
static void make_run(struct opt_texts *words, const struct job_queue *queue,
		     const struct queue_job *job)
{
	SCOPED_FREE char *recipe = job_queue_file(queue, job->id, "recipe.yaml");
	SCOPED_FREE char *hosts = job_queue_file(queue, job->id, "hosts.yaml");
	bool resumes = can_resume(queue, job);

	if (!resumes && has_mark(job))
		rundir_reset(job->run_dir, IGNORE_ERROR);
	words_add(words, "/proc/self/exe");
	words_add(words, resumes ? "resume" : "run");
	words_add(words, "%s", resumes ? job->run_dir : recipe);
	words_add_flag(words, "--run-dir", resumes ? NULL : job->run_dir);
	if (!json_get_bool(job->facts, "emulated", false))
		words_add_flag(words, "--hosts", hosts);
	if (resumes && job->allows)
		words_add(words, "--allow-changes");
	words_add_flag(words, "--ranks", json_get_text(job->facts, "ranks"));
	words_add_flag(words, "--patience", json_get_text(job->facts, "patience"));
	words_add_flag(words, "--orphans", json_get_text(job->facts, "orphans"));
	words_add_flag(words, "--alert", json_get_text(job->facts, "alert"));
	words_add_flag(words, "--alert-after", json_get_text(job->facts, "alert_after"));
}

static struct json *read_job_file(const struct job_queue *queue, unsigned id, const char *name)
{
	SCOPED_FREE char *path = job_queue_file(queue, id, name);

	return file_read_json(path, SIZE_MAX / 2);
}

/* Locks the slots of this machine for a command, which has no workers to do so. */
static void lock_slots(const struct queue_job *job)
{
	SCOPED_FREE char *here = ssh_login_here();
	SCOPED_FREE char *owner = xasprintf("%s %u %d", here, job->id, (int)getpid());
	char none[] = "";
	struct control_plan plan = { .cache_dir = none, .owner = owner };

	for (size_t i = 0; i < job->host_count; i++)
		if (strcmp(job->hosts[i].machine, "local") == 0)
			plan.ranks += (uint32_t)job->hosts[i].has;
	free(slot_lock_take(&plan));
}

static void await_end(struct process *process, struct process_status *status)
{
	double deadline = 0;
	int signal;

	while (process_wait(process, clock_now() + LOOK_S, status) == 0) {
		while ((signal = stop_take())) {
			process_kill(process, signal);
			deadline = deadline > 0 ? deadline : clock_now() + CLOSED_S;
		}
		if (deadline > 0 && clock_now() > deadline)
			process_kill(process, SIGKILL);
	}
}

/* Runs the job's command or orchestrator to its end. Returns -1 if it cannot start. */
static int run_job(const struct job_queue *queue, const struct queue_job *job,
		   struct process_status *end, struct error *err)
{
	SCOPED_FREE char *number = xasprintf("DSTRAIN_QUEUE_JOB=%u", job->id);
	SCOPED_FREE char *hosts = job_queue_file(queue, job->id, "hosts.yaml");
	SCOPED_FREE char *place = xasprintf("DSTRAIN_QUEUE_HOSTS=%s", hosts);
	SCOPED_FREE char *key = queue_job_key(job);
	SCOPED_FREE char *mark = xasprintf(RUNDIR_CREATOR "=%s", key);
	SCOPED_FREE char *packed = job_queue_file(queue, job->id, "snapshot");
	SCOPED_FREE char *snapshot = xasprintf(
		RUNDIR_SNAPSHOT "=%s", queue_job_command(job) || job->unpinned ? "" : packed);
	char *const variables[] = { number, place, mark, snapshot, NULL };
	struct process_joining program = { .environment = variables,
					   .directory = json_get_text(job->facts, "directory"),
					   .passed = -1 };
	struct process process = { 0 };
	const struct json *command = queue_job_command(job);
	SCOPED(opt_texts_release) struct opt_texts words = { 0 };
	int status;

	/* The next orchestrator adopts orphaned workers, with their weights. */
	if (job->starts > 1 && !job_run_has_orphans(job))
		leftovers_kill(mark);
	for (size_t i = 0; i < json_size(command); i++)
		words_add(&words, "%s", json_text(json_at(command, i)));
	if (command)
		lock_slots(job);
	else
		make_run(&words, queue, job);
	program.argv = words.values;
	status = process_start_joining(&process, &program, err);
	if (status == 0)
		await_end(&process, end);
	process_release(&process);
	return status;
}

/* Last line of the job's log, without what a progress bar has overwritten. Caller frees. */
static char *last_line(const struct job_queue *queue, const struct queue_job *job)
{
	char *path = job_queue_file(queue, job->id, "log"), text[TAIL + 1];
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	off_t size = fd >= 0 ? lseek(fd, 0, SEEK_END) : 0;
	ssize_t got = fd >= 0 ? pread(fd, text, TAIL, size > TAIL ? size - TAIL : 0) : 0;
	size_t length = got > 0 ? (size_t)got : 0, from;

	while (length && strchr("\n\r ", text[length - 1]))
		length--;
	for (from = length; from && !strchr("\n\r", text[from - 1]);)
		from--;
	text[length] = '\0';
	utf8_mask_controls(text + from);
	file_close(&fd);
	free(path);
	return xstrdup(text + from);
}

static struct json *result_of(const struct queue_job *job)
{
	struct json *result =
		job_run_is_own(job) ? run_file_json(job->run_dir, RUNDIR_RESULT) : NULL;

	if (result)
		return result;
	result = json_object_new();
	json_add_text(result, "name", job->name);
	json_add_text(result, "state", job->state == QUEUE_DONE ? "done" : "failed");
	json_add_text(result, "run_dir", json_get_text(job->facts, "directory"));
	json_add_count(result, "exit_status", (uint64_t)job->status);
	return result;
}

/* Logs why the job waits again, or else runs the command of --notify. */
static void notify_end(struct job_queue *queue, unsigned id)
{
	const struct queue_job *job;
	SCOPED_JSON struct json *result = NULL;

	job_queue_read(queue, IGNORE_ERROR);
	job = job_queue_find(queue, id);
	if (job && job->state == QUEUE_WAITING && !job->aborted && !job->held && job->why)
		log_info("the queue has paused this job: %s", job->why);
	if (!job || (job->state != QUEUE_DONE && job->state != QUEUE_FAILED) ||
	    !json_get_text(job->facts, "notify"))
		return;
	result = result_of(job);
	notify(json_get_text(job->facts, "notify"), result);
}

/* True if an earlier attempt completed the job's run, and was killed before it recorded that. */
static bool is_complete(const struct queue_job *job)
{
	SCOPED_JSON struct json *result = job->starts > 1 && job->run_dir ? result_of(job) : NULL;

	return json_has_text(result, "state", "done") &&
	       json_get_bool(job->facts, "new_run", false);
}

/* Makes one attempt, and returns its "end" event. */
static struct json *make_attempt(const struct job_queue *queue, const struct queue_job *job)
{
	struct process_status end = { .exited = true, .code = job->stops ? STOPPED : EXIT_DONE };
	struct json *event;
	struct error err;
	SCOPED_FREE char *why = NULL;

	if (!job->stops && !is_complete(job) && run_job(queue, job, &end, &err) < 0) {
		end.code = EXIT_FAILED;
		why = xstrdup(err.text);
	} else if (!end.exited) {
		end.code = 128 + end.signal;
		why = xasprintf("the %s was killed by signal %d (%s)",
				queue_job_command(job) ? "command" : "orchestrator", end.signal,
				strsignal(end.signal));
	} else if (end.code) {
		why = last_line(queue, job);
	}
	event = journal_event("end", job->id);
	json_add_count(event, "attempt", job->starts);
	json_add_count(event, "status", (uint64_t)end.code);
	if (why)
		json_add_text(event, "why",
			      *why ? why : units_format("exit status %d", end.code).text);
	if (!end.exited && job_run_has_orphans(job))
		json_add_bool(event, "orphans", true);
	return event;
}

/* Saves the event in the job's directory first, so that it survives a failed journal write. */
static void record_end(struct job_queue *queue, unsigned id, const struct json *event)
{
	SCOPED_FREE char *path = job_queue_file(queue, id, END_FILE);
	SCOPED_BUF struct buf text = { 0 };
	struct error err;

	json_print(event, 0, &text);
	if (file_write_unsynced(path, text.data, text.length, &err) < 0)
		log_warn("%s", err.text);
	if (journal_add(&queue->journal, event, &err) < 0)
		log_error("%s", err.text);
}

static struct lock *lock_job(const struct job_queue *queue, unsigned id, double wait_s)
{
	SCOPED_FREE char *path = job_queue_file(queue, id, QUEUE_JOB_LOCK);

	return queue_lock_take(path, wait_s);
}

int job_process_run(struct job_queue *queue, unsigned id, unsigned start)
{
	const struct queue_job *job = NULL;
	SCOPED_JSON struct json *limits = NULL, *event = NULL;
	struct lock *lock;

	stop_install(true);
	limits = read_job_file(queue, id, PROCESS_LIMITS_FILE);
	process_limits_apply(limits);
	lock = lock_job(queue, id, LOCK_S);
	/* Reads again, as an earlier process may have ended the attempt. */
	if (lock && job_queue_read(queue, IGNORE_ERROR) >= 0)
		job = job_queue_find(queue, id);
	if (job && job->state == QUEUE_RUNNING && job->starts == start) {
		event = make_attempt(queue, job);
		record_end(queue, id, event);
		notify_end(queue, id);
	}
	lock_release(lock);
	return (int)json_get_count(event, "status", EXIT_DONE);
}

void job_process_recover(struct job_queue *queue, unsigned id)
{
	struct lock *lock = lock_job(queue, id, 0); /* a late process will find its attempt ended */
	const struct queue_job *job = NULL;
	struct error err;

	if (lock && job_queue_read(queue, &err) >= 0)
		job = job_queue_find(queue, id);
	if (job && (job->state == QUEUE_RUNNING || job->stops)) {
		SCOPED_JSON struct json *end = read_job_file(queue, id, END_FILE);
		int status =
			json_get_count(end, "attempt", 0) == job->starts
				? journal_add(&queue->journal, end, &err)
				: job_queue_note(queue, "interrupted", id,
						 "the job's process exited unexpectedly", &err);

		if (status < 0)
			log_error("%s", err.text);
	}
	lock_release(lock);
}
