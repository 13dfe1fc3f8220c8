/* Runs of a sweep that share the hosts, as jobs of the queue. */
#ifndef DSTRAIN_CMD_SWEEP_PARALLEL_H
#define DSTRAIN_CMD_SWEEP_PARALLEL_H

#include <stddef.h>

struct train_flags;
struct sweep_run;

/* Queues the unfinished runs and waits for them. After a signal, the runs stop with a checkpoint.
 * Returns the status of the first run that failed. */
int sweep_parallel(const struct sweep_run *runs, size_t count, const struct train_flags *flags);

#endif
