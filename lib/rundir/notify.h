/* The command of --notify, which runs once a run has ended. */
#ifndef DSTRAIN_LIB_RUNDIR_NOTIFY_H
#define DSTRAIN_LIB_RUNDIR_NOTIFY_H

struct json;

/* Runs `command` in the shell, with the facts of `result` in its environment and all of it on its
 * standard input. Blocks until it ends, at most a minute. A failure is only logged. */
void notify(const char *command, const struct json *result);

#endif
