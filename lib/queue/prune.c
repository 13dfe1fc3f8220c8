/* Removal of old jobs from a queue. */
#include "lib/queue/prune.h"

#include <stdlib.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/queue/job_queue.h"
#include "lib/system/log.h"

struct pruning {
	const struct job_queue *queue;
	bool *kept; /* [jobs of the queue] */
};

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

void queue_prune(struct job_queue *queue, double before)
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
		if (!pruning.kept[i] && job_queue_remove_files(queue, job->id, &err) != 0)
			log_warn("%s", err.text);
		old |= !pruning.kept[i];
	}
	if (old && journal_compact(&queue->journal, keeps_event, &pruning, &err) < 0)
		log_warn("%s", err.text);
	free(pruning.kept);
}
