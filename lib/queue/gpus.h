/* Assigns GPUs to jobs, so that jobs on the same host use different GPUs. */
#ifndef DSTRAIN_LIB_QUEUE_GPUS_H
#define DSTRAIN_LIB_QUEUE_GPUS_H

#include <stddef.h>

struct job_queue;
struct machine;
struct queue_job;

/* Chooses GPUs for `ranks` ranks of a job on its host i, as a list such as "2,3,0": first those
 * that it already has, then the least used. Returns NULL if the host has no known GPUs. Caller
 * frees. */
char *gpus_choose(const struct job_queue *queue, const struct machine *machine,
		  const struct queue_job *job, size_t i, size_t ranks);

#endif
