/* Runs the --notify command when a run has ended. */
#ifndef DSTRAIN_LIB_RUNDIR_NOTIFY_H
#define DSTRAIN_LIB_RUNDIR_NOTIFY_H

struct json;

/* Runs `command` in the shell, with the main fields of `result` in its environment and the whole
 * result on standard input. Blocks for at most a minute. Failures are only logged. */
void notify(const char *command, const struct json *result);

#endif
