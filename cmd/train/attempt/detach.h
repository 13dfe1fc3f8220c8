/* Moves a run to the background once training has begun. */
#ifndef DSTRAIN_CMD_TRAIN_ATTEMPT_DETACH_H
#define DSTRAIN_CMD_TRAIN_ATTEMPT_DETACH_H

#include <stdbool.h>

struct error;

/*
 * Forks; must be called before any thread starts. The child returns 0 and runs the job in a new
 * session, still logging to the terminal. The parent waits until training begins or the child
 * exits, and returns 1 with its exit status in *status. If training has begun, *run_dir (caller
 * frees) is the run directory.
 */
int detach_fork(int *status, char **run_dir, struct error *err);
/* Called by the child to notify the parent that training has begun. Redirects further messages to
 * `log_path`. */
void detach_begun(const char *run_dir, const char *log_path);
/* Like detach_fork, for a service on a host, which keeps its standard input. The parent exits. */
int detach_service(struct error *err);
/* Runs a command that detaches, and waits until it has. Its output goes to standard error. */
void detach_start(char *const argv[]);

#endif
