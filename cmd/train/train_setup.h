/* Sets up a run for a validated job, and releases it. */
#ifndef DSTRAIN_CMD_TRAIN_TRAIN_SETUP_H
#define DSTRAIN_CMD_TRAIN_TRAIN_SETUP_H

#include <stdbool.h>

struct error;
struct train;
struct train_flags;

/*
 * Implements --detach by forking a background process for the run. The parent waits until training
 * has begun, prints the run directory, and returns true; it must then exit with *status. Call this
 * before anything else.
 */
bool train_detach(const struct train_flags *flags, int *status);
/* Reads the hosts from --hosts or else from `fallback`. Prints problems to stderr. */
int train_hosts(struct train *train, const char *fallback, struct error *err);
/* Continues the run in train->rundir, and returns the exit status. `may_start_over`: an unattended
 * run has ended, perhaps before its first checkpoint. */
int train_resume(struct train *train, bool may_start_over);
/* Releases the run, then executes the --notify command, which may reuse the run directory. */
void train_release(struct train *train);

#endif
