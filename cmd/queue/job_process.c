/* The process of a job. */
#define _DEFAULT_SOURCE /* flock */
#include "cmd/queue/job_process.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "cmd/cli/cmd.h"
#include "cmd/train/notify.h"
#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/utf8.h"
#include "lib/hosts/ssh_config.h"
#include "lib/orchestrator/collect.h"
#include "lib/orchestrator/rundir.h"
#include "lib/orchestrator/runs.h"
#include "lib/protocol/control.h"
#include "lib/queue/job_queue.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "lib/system/process.h"
#include "lib/system/stop.h"
#include "runtime/worker/slot_lock.h"

#define LOOK_S	 0.1
#define LOCK_S	 2.0 /* `serve` tests the lock, and holds it for an instant */
#define RETRY_S	 0.01
#define PID	 "pid " /* in the file that it locks */
#define CLOSED_S 10.0	/* a command has so long to end after SIGTERM */

enum { NUMBER = 32, TAIL = 2048, STOPPED = 128 + SIGTERM };

/* Locks the job's file; -1: another process has it. */
static int take_lock(const struct job_queue *queue, unsigned id)
{
	char *path = job_queue_file(queue, id, "lock"), pid[NUMBER];
	double deadline = clock_now() + LOCK_S;
	int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);

	while (fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) < 0) {
		if (clock_now() >= deadline)
			file_close(&fd);
		clock_sleep(RETRY_S);
	}
	snprintf(pid, sizeof(pid), PID "%d\n", (int)getpid());
	if (fd >= 0 && (ftruncate(fd, 0) < 0 || file_write_all(fd, pid, strlen(pid)) < 0))
		log_warn("cannot write '%s': %s", path, strerror(errno));
	free(path);
	return fd;
}

int job_process_pid(const struct job_queue *queue, unsigned id)
{
	char *path = job_queue_file(queue, id, "lock");
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	bool locked = fd >= 0 && flock(fd, LOCK_SH | LOCK_NB) < 0;
	uint64_t pid = locked ? file_number(path, PID) : 0;

	file_close(&fd);
	free(path);
	return pid <= INT32_MAX ? (int)pid : 0;
}

static bool has_checkpoint(const char *dir)
{
	char *checkpoints = path_join(dir, "checkpoints");
	size_t count;
	struct collect_found *found = collect_list(checkpoints, &count);
	bool finished = count > 0 && !found[0].unfinished;

	collect_found_free(found, count);
	free(checkpoints);
	return finished;
}

struct words {
	char **list; /* NULL-terminated */
	size_t count;
};

static void add_word(struct words *words, const char *word)
{
	words->list = xrealloc(words->list, words->count + 2, sizeof(*words->list));
	words->list[words->count++] = xstrdup(word);
	words->list[words->count] = NULL;
}

/* Adds a flag with a value, unless that is NULL. */
static void add_flag(struct words *words, const char *flag, const char *value)
{
	if (!value)
		return;
	add_word(words, flag);
	add_word(words, value);
}

/* Removes the results of a start that saved no checkpoint, so that `dstrain run` accepts the
 * directory again. Any other file may be the user's, and stays. */
static void clear_results(const char *dir)
{
	static const char *const names[] = { "metrics.jsonl", "ranks.jsonl", RUN_RESULT,
					     "checkpoints", "logs" };

	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		char *path = path_join(dir, names[i]);

		remove(path); /* a directory only if it is empty */
		free(path);
	}
}

/* Builds the command line that resumes the job's run, or starts it if it has no checkpoint. If the
 * directory has other contents, `dstrain run` refuses it. */
static void make_run(struct words *words, const struct job_queue *queue,
		     const struct queue_job *job, const char *job_key)
{
	char *recipe = job_queue_file(queue, job->id, "recipe.yaml");
	char *hosts = job_queue_file(queue, job->id, "hosts.yaml");
	bool ours = rundir_created_by(job->run_dir, job_key);
	bool resumes = has_checkpoint(job->run_dir) &&
		       (ours || !json_get_bool(job->facts, "new_run", false));

	if (ours && !resumes && !rundir_in_use(job->run_dir))
		clear_results(job->run_dir);
	add_word(words, "/proc/self/exe");
	add_word(words, resumes ? "resume" : "run");
	add_word(words, resumes ? job->run_dir : recipe);
	add_flag(words, "--run-dir", resumes ? NULL : job->run_dir);
	if (!json_get_bool(job->facts, "emulated", false))
		add_flag(words, "--hosts", hosts);
	add_flag(words, "--ranks", json_get_text(job->facts, "ranks"));
	add_flag(words, "--patience", json_get_text(job->facts, "patience"));
	add_flag(words, "--orphans", json_get_text(job->facts, "orphans"));
	free(hosts);
	free(recipe);
}

/* Locks the slots of this machine for a command, which has no workers to do so. */
static void lock_slots(const struct queue_job *job)
{
	char *here = ssh_login_here(), none[] = "";
	struct control_plan plan = { .cache_dir = none };

	plan.owner = xasprintf("%s %u %d", here, job->id, (int)getpid());
	for (size_t i = 0; i < job->host_count; i++)
		if (strcmp(job->hosts[i].machine, "local") == 0)
			plan.ranks += (uint32_t)job->hosts[i].has;
	slot_lock_take(&plan, NULL);
	free(plan.owner);
	free(here);
}

static int await_end(struct process *process)
{
	struct process_status status;
	double deadline = 0;
	int signal;

	while (process_wait(process, clock_now() + LOOK_S, &status) == 0) {
		while ((signal = stop_take())) {
			process_kill(process, signal);
			deadline = deadline > 0 ? deadline : clock_now() + CLOSED_S;
		}
		if (deadline > 0 && clock_now() > deadline)
			process_kill(process, SIGKILL);
	}
	return status.exited ? status.code : 128 + status.signal;
}

/* Returns the exit status of the job's run or command. */
static int run_job(const struct job_queue *queue, const struct queue_job *job, struct error *err)
{
	const struct json *command = queue_job_command(job);
	const char *directory = json_get_text(job->facts, "directory");
	char *number = xasprintf("DSTRAIN_QUEUE_JOB=%u", job->id);
	char *hosts = job_queue_file(queue, job->id, "hosts.yaml");
	char *place = xasprintf("DSTRAIN_QUEUE_HOSTS=%s", hosts);
	char *job_key = xasprintf("%u@%.6f", job->id, job->came);
	char *creator = xasprintf(RUNDIR_CREATOR "=%s", job_key);
	char *const variables[] = { number, place, creator, NULL };
	struct words words = { 0 };
	struct process process = { 0 };
	int status;

	for (size_t i = 0; i < json_size(command); i++)
		add_word(&words, json_text(json_at(command, i)));
	if (command)
		lock_slots(job);
	else
		make_run(&words, queue, job, job_key);
	status = process_start_joining(&process,
				       &(struct process_joining){ .argv = words.list,
								  .environment = variables,
								  .directory = directory,
								  .passed = -1 },
				       err);
	if (status == 0)
		status = await_end(&process);
	process_release(&process);
	while (words.count)
		free(words.list[--words.count]);
	free(words.list);
	free(creator);
	free(job_key);
	free(place);
	free(hosts);
	free(number);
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
	char *path = job->run_dir ? path_join(job->run_dir, RUN_RESULT) : NULL;
	struct buf text = { 0 };
	struct json *result = NULL;
	struct error ignored;

	if (path && file_read(&text, path, SIZE_MAX / 2, &ignored) == 0)
		result = json_parse(text.data, text.length, &ignored);
	buf_release(&text);
	free(path);
	if (result)
		return result;
	result = json_object_new();
	json_add_text(result, "name", job->name);
	json_add_text(result, "state", job->state == QUEUE_DONE ? "done" : "failed");
	json_add_text(result, "run_dir", json_get_text(job->facts, "directory"));
	json_add_count(result, "exit_status", (uint64_t)job->status);
	return result;
}

/* Runs the command of --notify if the job is over for good. */
static void tell_end(struct job_queue *queue, unsigned id)
{
	const struct queue_job *job;
	struct json *result;
	struct error err;

	job_queue_read(queue, &err);
	job = job_queue_find(queue, id);
	if (!job || (job->state != QUEUE_DONE && job->state != QUEUE_FAILED) ||
	    !json_get_text(job->facts, "notify"))
		return;
	result = result_of(job);
	notify(json_get_text(job->facts, "notify"), result);
	json_free(result);
}

static int keep(struct job_queue *queue, const struct queue_job *job)
{
	struct json *event;
	struct error err = { .text = "" };
	unsigned id = job->id;
	int status = job->stops ? STOPPED : run_job(queue, job, &err);
	char *why = status ? err.text[0] ? xstrdup(err.text) : last_line(queue, job) : NULL;

	event = journal_event("end", id);
	json_add_count(event, "status", status < 0 ? EXIT_FAILED : (uint64_t)status);
	if (why)
		json_add_text(event, "why", why);
	if (journal_add(&queue->journal, event, &err) < 0)
		log_error("%s", err.text);
	json_free(event);
	free(why);
	tell_end(queue, id);
	return status;
}

int job_process_run(struct job_queue *queue, unsigned id, unsigned start)
{
	int lock = take_lock(queue, id), status = EXIT_DONE;
	const struct queue_job *job = NULL;
	struct error err;

	if (lock < 0)
		return EXIT_DONE;
	stop_install(true);
	if (job_queue_read(queue, &err) >= 0) /* again: an earlier process may have ended it */
		job = job_queue_find(queue, id);
	if (job && job->state == QUEUE_RUNNING && job->starts == start)
		status = keep(queue, job);
	file_close(&lock);
	return status;
}
