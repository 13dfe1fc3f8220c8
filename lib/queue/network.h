/* Predicts a job's step times from the known links between its hosts. */
#ifndef DSTRAIN_LIB_QUEUE_NETWORK_H
#define DSTRAIN_LIB_QUEUE_NETWORK_H

#include <stdbool.h>
#include <stdint.h>

struct queue_job;
struct step_times;

/* Predicts the step times for other rank counts from the steps after `from`, which the job ran on
 * its current hosts. Does nothing if the job sent no data or no links are known. */
void network_plan(struct step_times *times, const struct queue_job *job, uint64_t from,
		  bool is_script);

#endif
