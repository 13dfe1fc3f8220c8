/* Processes a sequence of items on several threads, with results in the order of the items. */
#ifndef DSTRAIN_LIB_STREAM_PIPELINE_H
#define DSTRAIN_LIB_STREAM_PIPELINE_H

#include <stddef.h>

struct error;

/* `thread` identifies the thread, which handles one item at a time through all three stages. */
typedef int pipeline_stage(void *arg, size_t thread, struct error *err);

struct pipeline {
	pipeline_stage *take;	/* one thread at a time; returns 1, 0 at the end, or -1 */
	pipeline_stage *work;	/* in parallel; returns 0 or -1 */
	pipeline_stage *commit; /* one at a time, in order; returns 0, 1 to stop early, or -1 */
	void *arg;
};

/* Returns the error of the first item that fails. No later item is committed. */
int pipeline_run(const struct pipeline *pipeline, size_t threads, struct error *err);

#endif
