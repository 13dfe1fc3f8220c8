/* Runs a local program to completion and captures its output. */
#ifndef DSTRAIN_LIB_SYSTEM_PROCESS_RUN_H
#define DSTRAIN_LIB_SYSTEM_PROCESS_RUN_H

#include <stddef.h>

struct buf;
struct error;

enum { PROCESS_READ_BYTES = 1 << 16 }; /* the capacity of a pipe */

/* `argv` is as for process_start, but any thread may call this. Appends the program's stdout to
 * `output`. Fails, with its stderr in `err`, if it exits with a non-zero status, times out, or this
 * process receives a stop signal (stop.h). */
int process_run(char *const argv[], double timeout_s, struct buf *output, struct error *err);

/* Appends up to `most` available bytes of a process's stream. Closes *fd at its end or on error. */
void process_read(int *fd, struct buf *into, size_t most);

#endif
