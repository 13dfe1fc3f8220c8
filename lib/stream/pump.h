/* Copies bytes between two ends, in both directions. */
#ifndef DSTRAIN_LIB_STREAM_PUMP_H
#define DSTRAIN_LIB_STREAM_PUMP_H

/* A non-blocking socket (`in` and `out` are the same), or two pipes. */
struct pump_end {
	int in, out;
};

/* Returns once both directions have ended, an end cannot be read, or `stop` (-1: none) is readable.
 * An end of file is passed on: the other end's `out` is shut down, or closed and set to -1. */
void pump_run(struct pump_end *a, struct pump_end *b, int stop);

#endif
