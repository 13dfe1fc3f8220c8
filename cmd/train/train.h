/* Runs a validated job on its hosts and prints the summary; shared by `run` and `resume`. */
#ifndef DSTRAIN_CMD_TRAIN_TRAIN_H
#define DSTRAIN_CMD_TRAIN_TRAIN_H

#include <stdbool.h>

#include "cmd/train/auto/train_auto.h"
#include "cmd/train/train_advice.h"
#include "cmd/train/train_layout.h"
#include "cmd/train/train_plan.h"
#include "cmd/train/train_snapshot.h"
#include "cmd/train/train_subset.h"
#include "lib/base/error.h"
#include "lib/checkpoint/manifest.h"
#include "lib/hosts/hosts.h"
#include "lib/orchestrator/supervise.h"
#include "lib/provision/provision.h"
#include "lib/rundir/inputs.h"
#include "lib/rundir/progress.h"
#include "lib/rundir/rundir.h"

struct train_flags;
struct job_load;
struct control_server;
struct json;
struct collect;
struct elastic;
struct metrics;
struct outputs;
struct summary;

/* Zeroed is valid and empty. */
struct train {
	const struct train_flags *flags; /* borrowed, like `load` */
	struct job_load *load;
	struct hosts hosts; /* those that train */
	struct train_subset subset;
	struct provision_files files;
	struct inputs inputs;	      /* set by train_files */
	struct input_history history; /* inputs of earlier steps; includes `inputs` once recorded */
	bool inputs_recorded;
	struct json *owners; /* see list_owners in attempt.c */
	struct json *census; /* of the hosts that train; see train_census.h */
	struct train_snapshot snapshot;
	struct rundir rundir;
	struct train_plan plan;
	struct train_layout layout;
	struct train_auto adaptive;
	char *restore_dir; /* NULL: start from the first step */
	struct manifest restore;
	bool unprotected;	       /* an epsilon would not cover the earlier steps */
	struct control_server *server; /* set by train_open, like `started` */
	struct metrics *metrics;
	double started;		       /* start of the run in Unix time; 0: not open yet */
	struct json *result;	       /* set by train_close, for --notify */
	struct elastic *elastic;       /* NULL: a fixed run */
	struct outputs *outputs;       /* during train_launch; NULL: the recipe names none */
	struct error gone;	       /* set if the run directory is no longer usable */
	struct progress_totals totals; /* summed over all attempts */
	enum supervise_end gave_up;    /* how the run ends if no attempt can be launched */
	struct error reason;	       /* see train_give_up */
	struct train_advice advice;
	bool begun;	     /* training has started */
	uint64_t saved_step; /* out: newest checkpoint, or 1 once launched programs run */
};

/*
 * Implements --detach by forking a background process for the run. The parent waits until training
 * has begun, prints the run directory, and returns true; it must then exit with *status. Call this
 * before anything else.
 */
bool train_detach(const struct train_flags *flags, int *status);
/* Reads the hosts from --hosts or else from `fallback`. Prints problems to stderr. */
int train_hosts(struct train *train, const char *fallback, struct error *err);
/* Collects the files that workers need. */
int train_files(struct train *train, struct error *err);
/* Sets restore_dir and restore to the newest valid checkpoint. If there is none, sets restore_dir
 * to NULL and `why` to the reason. */
void train_find_checkpoint(struct train *train, struct error *why);
/* Like train_find_checkpoint, for a further attempt of a fixed run. */
void train_continue(struct train *train);
/* Writes the recipe, hosts and inputs to the existing run directory. */
int train_record(struct train *train, struct error *err);
/* Opens the control server, so that other commands can watch and stop the run. Idempotent. */
void train_open(struct train *train);
/* Logs why no attempt can be launched, and records it for the run's result. Returns `status`. */
int train_give_up(struct train *train, int status, const struct error *why);
/* Returns the maximum time in seconds to wait for unreachable hosts. */
double train_patience(const struct train *train);
/* Serves control clients briefly, between attempts. */
void train_serve(struct train *train);
/* Opens the run, plans, trains to the end and prints the summary. Returns the exit status, with any
 * failure logged. */
int train_launch(struct train *train);
void train_dry_run(const struct train *train); /* prints what train_launch would do */
/* Prints and records the end of the run. `collect` may be NULL. Returns the exit status. */
int train_finish(struct train *train, struct summary *summary, struct collect *collect);
/* Completes `summary` from the run, and returns it as JSON, which the caller frees. */
struct json *train_result(const struct train *train, struct summary *summary);
/* Records the result and sends it to all attached clients. Takes ownership of `result`. */
void train_close(struct train *train, struct json *result);
void train_store_result(const struct train *train, const struct json *result); /* as result.json */
int train_exit_status(enum supervise_end end);
/* Releases the run, then executes the --notify command, which may reuse the run directory. */
void train_release(struct train *train);

#endif
