/* The directories of a queue's jobs, from their submission until they are pruned. */
#include "lib/queue/job_queue.h"

#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/queue/process_limits.h"
#include "lib/queue/queue_lock.h"
#include "lib/system/file.h"
#include "lib/system/lock.h"
#include "lib/system/log.h"
#include "lib/system/owned.h"

#define KIND "job" /* of the ownership mark */

struct pruning {
	const struct job_queue *queue;
	bool *kept; /* [jobs of the queue] */
};

char *job_queue_file(const struct job_queue *queue, unsigned id, const char *name)
{
	return xasprintf("%s/jobs/%u%s%s", queue->journal.dir, id, *name ? "/" : "", name);
}

static int remove_files(const struct job_queue *queue, unsigned id, struct error *err)
{
	static const char *const names[] = {
		"@(recipe.yaml|?(all-)hosts.yaml|snapshot|environment|" PROCESS_LIMITS_FILE
		"|end.json)?(" FILE_TEMPORARY "|.tmp)",
		QUEUE_JOB_LOCK "?(" LOCK_RECORD ")", "log", NULL
	};
	SCOPED_FREE char *dir = job_queue_file(queue, id, "");
	const char *kind = owned_is_marked(dir, KIND) ? KIND : NULL; /* earlier releases: no mark */

	return owned_remove(dir, kind, names, err);
}

static int write_files(const struct job_queue *queue, unsigned id, const struct queue_file *files,
		       size_t count, struct error *err)
{
	SCOPED_FREE char *jobs = path_join(queue->journal.dir, "jobs");
	SCOPED_FREE char *dir = job_queue_file(queue, id, "");

	/* An add that was killed may have left files. */
	if (dir_make(jobs, err) < 0 || remove_files(queue, id, err) < 0 ||
	    owned_create(dir, KIND, err) < 0)
		return -1;
	for (size_t i = 0; i < count; i++) {
		SCOPED_FREE char *path = path_join(dir, files[i].name);

		if (file_write(path, files[i].content.data, files[i].content.length, err) < 0)
			return -1;
	}
	return 0;
}

int job_queue_add(struct job_queue *queue, struct json *facts, const struct queue_file *files,
		  size_t count, unsigned *id, struct error *err)
{
	int status = journal_lock(&queue->journal, err);

	if (status == 0)
		status = journal_last_job(&queue->journal, id, err);
	if (status == 0) {
		json_add_count(facts, "job", ++*id);
		status = write_files(queue, *id, files, count, err);
	}
	if (status == 0)
		status = journal_add(&queue->journal, facts, err);
	journal_unlock(&queue->journal);
	return status;
}

static int keeps_event(void *arg, const struct json *event)
{
	const struct pruning *pruning = arg;
	const struct queue_job *job =
		job_queue_find(pruning->queue, (unsigned)json_get_count(event, "job", 0));
	const struct queue_loan *loan =
		queue_loan_find(pruning->queue, json_get_text_or(event, "host", ""));

	if (loan)
		return json_get_real(event, "at", 0) >= loan->lent;
	return job && pruning->kept[job - pruning->queue->jobs];
}

static bool may_start(const struct queue_job *job)
{
	return job->state != QUEUE_DONE && job->state != QUEUE_REMOVED;
}

/* Goes backwards, as dependencies have lower IDs. The last job stays, so that IDs are not reused.
 */
static void choose_kept(struct pruning *pruning, double before)
{
	const struct job_queue *queue = pruning->queue;

	for (size_t i = queue->count; i-- > 0;) {
		const struct queue_job *job = &queue->jobs[i];

		pruning->kept[i] |=
			!queue_job_is_over(job) || job->changed > before || i + 1 == queue->count;
		for (size_t k = 0; pruning->kept[i] && may_start(job) && k < job->after_count;
		     k++) {
			const struct queue_job *other = job_queue_find(queue, job->after[k]);

			if (other)
				pruning->kept[other - queue->jobs] = true;
		}
	}
}

void job_queue_prune(struct job_queue *queue, double before)
{
	struct pruning pruning = { queue, xcalloc(queue->count + 1, sizeof(bool)) };
	struct error err;
	bool old = false;

	choose_kept(&pruning, before);
	for (size_t i = 0; i < queue->count; i++) {
		const struct queue_job *job = &queue->jobs[i];
		SCOPED_FREE char *environment = job_queue_file(queue, job->id, "environment");

		if (!may_start(job)) /* it may contain passwords */
			unlink(environment);
		if (!pruning.kept[i] && remove_files(queue, job->id, &err) != 0)
			log_warn("%s", err.text);
		old |= !pruning.kept[i];
	}
	if (old && journal_compact(&queue->journal, keeps_event, &pruning, &err) < 0)
		log_warn("%s", err.text);
	free(pruning.kept);
}
