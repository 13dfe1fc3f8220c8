/* The snapshots of a sweep's script or launched program, which all its runs share. */
#ifndef DSTRAIN_CMD_SWEEP_SWEEP_SNAPSHOT_H
#define DSTRAIN_CMD_SWEEP_SWEEP_SNAPSHOT_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct sweep_run;

/* Sets `snapshot` of each run. A sweep that has results keeps the snapshots with which it started,
 * unless `allow_changes`. */
int sweep_snapshots_prepare(struct sweep_run *runs, size_t count, bool allow_changes,
			    struct error *err);

#endif
