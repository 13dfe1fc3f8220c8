/* The run of a job, and the command line that starts or resumes it. */
#ifndef DSTRAIN_LIB_QUEUE_JOB_RUN_H
#define DSTRAIN_LIB_QUEUE_JOB_RUN_H

#include <stdbool.h>

struct job_queue;
struct queue_job;

/* False if the job has no run, or if its run directory lacks the job's mark. Jobs of sweeps and of
 * earlier releases need no mark. */
bool job_run_is_own(const struct queue_job *job);
/* True if workers of the job's run may be waiting for a new orchestrator (--orphans). */
bool job_run_has_orphans(const struct queue_job *job);
/* Returns the NULL-terminated command line of the next attempt, and clears the results of an
 * attempt that cannot be resumed. The caller frees the words and the array. */
char **job_run_prepare(const struct job_queue *queue, const struct queue_job *job);

#endif
