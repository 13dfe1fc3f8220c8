/* The run of a job, and the command line that starts or resumes it. */
#include "lib/queue/job_run.h"

#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/config/words.h"
#include "lib/elastic/orphans.h"
#include "lib/queue/job_queue.h"
#include "lib/rundir/rundir.h"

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
static void make_run(struct opt_texts *words, const struct job_queue *queue,
		     const struct queue_job *job)
{
	SCOPED_FREE char *recipe = job_queue_file(queue, job->id, "recipe.yaml");
	SCOPED_FREE char *hosts = job_queue_file(queue, job->id, "hosts.yaml");
	bool resumes = can_resume(queue, job);
	struct error ignored; /* `dstrain run` then refuses the directory */

	if (!resumes && has_mark(job))
		rundir_reset(job->run_dir, &ignored);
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

char **job_run_prepare(const struct job_queue *queue, const struct queue_job *job)
{
	const struct json *command = queue_job_command(job);
	struct opt_texts words = { 0 };

	for (size_t i = 0; i < json_size(command); i++)
		words_add(&words, "%s", json_text(json_at(command, i)));
	if (!words.count)
		make_run(&words, queue, job);
	return words.values;
}
