/* The run of a job, and the command line that starts or resumes it. */
#include "lib/queue/job_run.h"

#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/elastic/orphans.h"
#include "lib/queue/job_queue.h"
#include "lib/rundir/rundir.h"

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

static bool has_mark(const struct queue_job *job)
{
	SCOPED_FREE char *key = queue_job_key(job);

	return rundir_created_by(job->run_dir, key);
}

bool job_run_is_own(const struct queue_job *job)
{
	return job->run_dir && (!json_get_bool(job->facts, "new_run", false) || has_mark(job));
}

bool job_run_has_orphans(const struct queue_job *job)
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

/* Builds the command line that resumes the job's run, or starts it if it has no checkpoint. If the
 * directory has other contents, `dstrain run` refuses it. */
static void make_run(struct words *words, const struct job_queue *queue,
		     const struct queue_job *job)
{
	SCOPED_FREE char *recipe = job_queue_file(queue, job->id, "recipe.yaml");
	SCOPED_FREE char *hosts = job_queue_file(queue, job->id, "hosts.yaml");
	bool resumes = can_resume(queue, job);
	struct error ignored; /* `dstrain run` then refuses the directory */

	if (!resumes && has_mark(job))
		rundir_reset(job->run_dir, &ignored);
	add_word(words, "/proc/self/exe");
	add_word(words, resumes ? "resume" : "run");
	add_word(words, resumes ? job->run_dir : recipe);
	add_flag(words, "--run-dir", resumes ? NULL : job->run_dir);
	if (!json_get_bool(job->facts, "emulated", false))
		add_flag(words, "--hosts", hosts);
	if (resumes && job->allows)
		add_word(words, "--allow-changes");
	add_flag(words, "--ranks", json_get_text(job->facts, "ranks"));
	add_flag(words, "--patience", json_get_text(job->facts, "patience"));
	add_flag(words, "--orphans", json_get_text(job->facts, "orphans"));
	add_flag(words, "--alert", json_get_text(job->facts, "alert"));
	add_flag(words, "--alert-after", json_get_text(job->facts, "alert_after"));
}

char **job_run_prepare(const struct job_queue *queue, const struct queue_job *job)
{
	const struct json *command = queue_job_command(job);
	struct words words = { 0 };

	for (size_t i = 0; i < json_size(command); i++)
		add_word(&words, json_text(json_at(command, i)));
	if (!words.count)
		make_run(&words, queue, job);
	return words.list;
}
