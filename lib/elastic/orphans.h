/* The record that lets the next orchestrator of a run find workers that are still waiting. */
#ifndef DSTRAIN_LIB_ELASTIC_ORPHANS_H
#define DSTRAIN_LIB_ELASTIC_ORPHANS_H

#include <stdbool.h>

struct rundir;

bool orphans_may_wait(const char *run_dir);
/* Records the ID of the run's workers with its --ranks and --orphans, and copies the ID to `mark`.
 * Returns true if it was inherited from the previous orchestrator, whose workers may be waiting. */
bool orphans_begin(const struct rundir *rundir, const char *ranks, double orphans_s, char mark[17]);

#endif
