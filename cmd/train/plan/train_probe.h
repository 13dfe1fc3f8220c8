/* Measures the links between a run's hosts before it starts. */
#ifndef DSTRAIN_CMD_TRAIN_PLAN_TRAIN_PROBE_H
#define DSTRAIN_CMD_TRAIN_PLAN_TRAIN_PROBE_H

#include <stdbool.h>

struct train;

/* Finds the links that the plan or a large upload needs, from a recent probe or a new one. Returns
 * the exit status, with any failure logged. */
int train_probe(struct train *train);
/* Fills the plan's links from a recent probe, if they would otherwise be measured, and logs that.
 */
bool train_probe_reuse(struct train *train);

#endif
