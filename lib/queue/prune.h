/* Removal of old jobs from a queue. */
#ifndef DSTRAIN_LIB_QUEUE_PRUNE_H
#define DSTRAIN_LIB_QUEUE_PRUNE_H

struct job_queue;

/* Removes the files and events of jobs that ended before `before`, except those that other jobs
 * depend on. Also removes environments that are no longer needed. The journal must be locked. */
void queue_prune(struct job_queue *queue, double before);

#endif
