/* Per-rank timings, written to ranks.jsonl in the run directory for `dstrain report`. */
#ifndef DSTRAIN_LIB_RUNDIR_RANK_TIMES_H
#define DSTRAIN_LIB_RUNDIR_RANK_TIMES_H

#include <stdint.h>

struct control_step;
struct rank_times;
struct rundir;

/* Appends a line with the host of each rank; `hosts` [world] may be NULL. Drops records of steps
 * after `start_step`. A write failure logs a warning and ends the recording. */
struct rank_times *rank_times_open(const struct rundir *rundir, const char *const *hosts,
				   uint32_t world, uint64_t start_step);
/* Adds a rank's report of a step. Reports may arrive in any order. */
void rank_times_add(struct rank_times *times, uint32_t rank, const struct control_step *step);
/* Marks `step` as complete. Writes the sums since the last line, at growing intervals that keep the
 * file small. */
void rank_times_pass(struct rank_times *times, uint64_t step, double elapsed_s);
void rank_times_close(struct rank_times *times); /* may be NULL; writes the remaining sums */

#endif
