/* The process of a job, which outlives `dstrain queue serve`: starts its run or command, and writes
 * its end to the journal. */
#ifndef DSTRAIN_CMD_QUEUE_JOB_PROCESS_H
#define DSTRAIN_CMD_QUEUE_JOB_PROCESS_H

struct job_queue;

/* Runs the job to its end; `start` is the number of the start that it is for: another one, or a
 * second process for the same, does nothing. Reads the queue. Returns an exit status. */
int job_process_run(struct job_queue *queue, unsigned id, unsigned start);
/* Ends the attempt of a job whose process is gone: with its saved result if it has one, and
 * otherwise as interrupted. Invalidates pointers to jobs. */
void job_process_recover(struct job_queue *queue, unsigned id);

#endif
