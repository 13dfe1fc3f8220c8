/* The supervisor process of a job. It outlives `dstrain queue serve`, starts the job's run or
 * command, and writes the outcome to the journal. */
#ifndef DSTRAIN_LIB_QUEUE_JOB_PROCESS_H
#define DSTRAIN_LIB_QUEUE_JOB_PROCESS_H

#include <stdbool.h>

struct job_queue;
struct queue_job;

/* False if the job has no run, or if its run directory lacks the job's mark. Jobs of sweeps and of
 * earlier releases need no mark. */
bool job_run_is_own(const struct queue_job *job);
/* Runs attempt number `start` of the job to completion. Does nothing if that attempt is outdated or
 * already has a process. Reads the queue. Returns an exit status. */
int job_process_run(struct job_queue *queue, unsigned id, unsigned start);
/* Ends the attempt of a job whose process has disappeared: with its saved result if there is one,
 * otherwise as interrupted. Invalidates pointers to jobs. */
void job_process_recover(struct job_queue *queue, unsigned id);

#endif
