/* The record that lets the next orchestrator of a run find workers that are still waiting. */
#ifndef DSTRAIN_CMD_TRAIN_ORPHANS_H
#define DSTRAIN_CMD_TRAIN_ORPHANS_H

#include <stdbool.h>

struct train;

bool orphans_may_wait(const char *run_dir);
/* Records the ID of the run's workers, and copies it to `mark`. Returns true if the ID was
 * inherited from the previous orchestrator, whose workers may be waiting. */
bool orphans_begin(const struct train *train, char mark[17]);
void orphans_end(const struct train *train); /* removes the record */

#endif
