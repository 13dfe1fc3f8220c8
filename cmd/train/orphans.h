/* The record by which the next orchestrator of a run finds workers that are still waiting. */
#ifndef DSTRAIN_CMD_TRAIN_ORPHANS_H
#define DSTRAIN_CMD_TRAIN_ORPHANS_H

#include <stdbool.h>

struct train;

bool orphans_may_wait(const char *run_dir);
/* Records the mark of the run's workers, and sets `mark` to it. True if it is that of the last
 * orchestrator, whose workers may be waiting. */
bool orphans_begin(const struct train *train, char mark[17]);
void orphans_end(const struct train *train); /* removes the record */

#endif
