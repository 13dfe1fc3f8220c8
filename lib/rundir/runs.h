/*
 * The runs of this user on this machine: a small file for each run directory in
 * ~/.local/state/dstrain/runs, and the files in those directories. A run is active as long as its
 * directory is locked; files of a killed orchestrator never count as active.
 */
#ifndef DSTRAIN_LIB_RUNDIR_RUNS_H
#define DSTRAIN_LIB_RUNDIR_RUNS_H

#include <stdbool.h>
#include <stddef.h>

struct control_client;
struct error;
struct json;

struct run {
	char *name; /* the last part of `dir` */
	char *dir;  /* absolute */
	bool live;  /* its orchestrator is running */
	/*
	 * Facts as in status.h: "state" and often more. "starting", "probing" (the links, before it
	 * trains), "training", "stopping", "silent" (does not answer) and "remote" (on another
	 * machine that shares the directory) are live; "done", "stopped", "aborted", "failed",
	 * "lost" and "killed" (with its orchestrator) are not.
	 */
	struct json *facts;
};

#define RUN_RESULT  "result.json"  /* in the run directory: the facts of an ended run */
#define RUN_ORPHANS "orphans.json" /* there too, while workers may outlive the orchestrator */

/* Registers a run; called by the orchestrator, which has the lock on `dir`. `result` is NULL, or
 * the result of the run if `dir` has no room for it. */
int runs_enter(const char *dir, const struct json *result, struct error *err);
/* Lists the runs of this machine and the active runs of others, oldest first; unregisters those
 * whose directory is gone. */
int runs_list(struct run **out, size_t *count, struct error *err);
void runs_free(struct run *runs, size_t count);

/* Finds a run by its directory, or by the name of a registered run. Warns if there is a newer run
 * of that name. */
int run_find(struct run *out, const char *word, struct error *err);
/* The same without its facts: returns the directory as given, or that of the name (caller
 * frees). */
char *run_path(const char *word, struct error *err);
void run_look(struct run *run); /* updates `live` and `facts` */
/* Sends a request to its orchestrator, which may still be starting. Fails if the run has ended, a
 * signal came (stop.h), or there is no listener for some seconds. */
int run_ask(const struct run *run, const struct json *question, struct control_client *client,
	    struct error *err);
const char *run_state(const struct run *run);
const char *run_remote_host(const struct run *run); /* NULL unless the state is "remote" */
/* True for a killed run whose workers may still be waiting for another orchestrator. */
bool run_is_orphaned(const struct run *run);
/* Remedy for a killed run, which depends on its checkpoints. Caller frees. */
char *run_remedy(const struct run *run);
/* Waits for the end of the run; false if it has not ended after `seconds`. */
bool run_await_end(struct run *run, double seconds);
void run_release(struct run *run);

#endif
