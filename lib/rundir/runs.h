/*
 * The registry of this user's runs on this machine: one small file per run directory in
 * ~/.local/state/dstrain/runs. A run is active while its directory is locked, so a run whose
 * orchestrator was killed never counts as active.
 */
#ifndef DSTRAIN_LIB_RUNDIR_RUNS_H
#define DSTRAIN_LIB_RUNDIR_RUNS_H

#include <stdbool.h>
#include <stddef.h>

struct control_client;
struct error;
struct json;

struct run {
	char *name; /* last component of `dir` */
	char *dir;  /* absolute */
	bool live;  /* its orchestrator is running */
	/*
	 * Status as in status.h, with at least "state". The live states are "starting", "probing"
	 * (measuring links), "training", "stopping", "silent" (not responding) and "remote" (on
	 * another machine that shares the directory). The final states are "done", "stopped",
	 * "aborted", "failed", "lost" and "killed" (the orchestrator died). A run that is out of
	 * reach on its hosts is "unattended", whether or not a process here follows it.
	 */
	struct json *facts;
};

/* Registers a run; called by the orchestrator that holds the lock on `dir`. `result` is NULL unless
 * the result could not be written to `dir`. */
int runs_enter(const char *dir, const struct json *result, struct error *err);
/* Lists the runs of this machine and the active runs of other machines, oldest first. Unregisters
 * runs whose directory no longer exists. */
int runs_list(struct run **out, size_t *count, struct error *err);
void runs_free(struct run *runs, size_t count);

/* Finds a run by its directory, or by the name of a registered run. Warns if there is a newer run
 * of that name. */
int run_find(struct run *out, const char *word, struct error *err);
/* Like run_find, but returns only the directory. Caller frees. */
char *run_path(const char *word, struct error *err);
void run_refresh(struct run *run); /* updates `live` and `facts` */
/* Sends a request to the run's orchestrator, which may still be starting. Fails if the run has
 * ended, a signal arrives (stop.h), or nothing listens for several seconds. */
int run_request(const struct run *run, const struct json *question, struct control_client *client,
		struct error *err);
const char *run_state(const struct run *run);
bool run_is(const struct run *run, const char *state);
const char *run_remote_host(const struct run *run); /* NULL unless the state is "remote" */
/* True for a killed run whose workers may still be waiting for another orchestrator. */
bool run_is_orphaned(const struct run *run);
/* Returns advice on how to resume or restart a killed run. Caller frees. */
char *run_remedy(const struct run *run);
/* Waits for the end of the run; false if it has not ended after `seconds`. */
bool run_await_end(struct run *run, double seconds);
void run_release(struct run *run);

#endif
