/* Detects changes in link speed from the durations of group averages, without extra traffic.
 * Runs on rank 0 and does no I/O. */
#ifndef DSTRAIN_RUNTIME_DS_WATCH_H
#define DSTRAIN_RUNTIME_DS_WATCH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct buf;
struct ds_watch;
struct plan_env;
struct schedule;

/* Borrows the pointers of `env`, which has the links as measured and the bytes of one average.
 * Proposes schedules of at most `most_phases` phases. */
struct ds_watch *ds_watch_new(const struct plan_env *env, int most_phases);
void ds_watch_free(struct ds_watch *watch); /* may be NULL */

/* Returns each segment's current fraction of its measured rate, [segments], for checkpoints. */
float *ds_watch_parts(struct ds_watch *watch);

/* seconds[rank * steps + i] is the duration of that rank's average in step first + i. */
struct ds_window {
	uint64_t first;
	size_t steps;
	const float *seconds;
};

/*
 * Adds a window of steps that all used `schedule`. Returns true if the links have changed
 * persistently and the groups in *better, which the caller releases, are now faster. Describes
 * any detected change in `reason`.
 */
bool ds_watch_take(struct ds_watch *watch, const struct schedule *schedule,
		   const struct ds_window *window, struct schedule *better, struct buf *reason);

#endif
