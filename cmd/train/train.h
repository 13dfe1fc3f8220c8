/* Runs a checked job on hosts to its end and prints its summary, for `run` and `resume`. */
#ifndef DSTRAIN_CMD_TRAIN_TRAIN_H
#define DSTRAIN_CMD_TRAIN_TRAIN_H

#include <stdbool.h>

#include "cmd/train/train_plan.h"
#include "cmd/train/train_snapshot.h"
#include "lib/base/error.h"
#include "lib/checkpoint/manifest.h"
#include "lib/hosts/hosts.h"
#include "lib/orchestrator/supervise.h"
#include "lib/provision/provision.h"
#include "lib/rundir/inputs.h"
#include "lib/rundir/progress.h"
#include "lib/rundir/rundir.h"

struct flags;
struct job_load;
struct control_server;
struct json;
struct collect;
struct elastic;
struct metrics;
struct summary;

/* Zeroed is valid and empty. */
struct train {
	const struct flags *flags; /* borrowed, as the next */
	struct job_load *load;
	struct hosts hosts;
	struct provision_files files;
	struct inputs inputs;	      /* set by train_files */
	struct input_history history; /* of earlier steps; once recorded, with `inputs` */
	bool inputs_recorded;
	struct train_snapshot snapshot;
	struct rundir rundir;
	struct train_plan plan;
	char *restore_dir; /* NULL: from the beginning */
	struct manifest restore;
	struct control_server *server; /* set by train_open, as `started` */
	struct metrics *metrics;
	double started;		       /* start of the run, since 1970; 0: it is not open */
	struct json *result;	       /* set by train_close, for --notify */
	struct elastic *elastic;       /* NULL: the run ends with the first lost host */
	struct error gone;	       /* why nothing can be recorded at the end */
	struct progress_totals totals; /* of all attempts */
	enum supervise_end gave_up;    /* set by train_give_up, like the next */
	struct error reason;
	bool begun;	     /* it has trained */
	uint64_t saved_step; /* out: of the newest checkpoint, or 1 once launched programs run */
};

/*
 * --detach: forks a background process for the run. The parent waits until training has begun,
 * prints the run directory, and returns true: it then only has to exit with *status. Call it first
 * of all.
 */
bool train_detach(const struct flags *flags, int *status);
/* Reads the hosts of --hosts, else of `fallback`; prints their problems to stderr. */
int train_hosts(struct train *train, const char *fallback, struct error *err);
/* Collects the files that workers need. */
int train_files(struct train *train, struct error *err);
/* Sets restore_dir and restore to the newest valid checkpoint. Without one, restore_dir is NULL,
 * and `why` has the reason. */
void train_find_checkpoint(struct train *train, struct error *why);
/* Writes recipe, hosts and inputs to the run directory, which exists. */
int train_record(struct train *train, struct error *err);
/* Opens the control server, so that other commands can watch and stop the run. Idempotent. */
void train_open(struct train *train);
/* Notes why no attempt can be launched, for the result of the run. Logs nothing. */
void train_give_up(struct train *train, enum supervise_end end, const struct error *why);
/* Longest wait in seconds for hosts that do not answer. */
double train_patience(const struct train *train);
/* Answers control clients for a moment, between attempts. */
void train_serve(struct train *train);
/* Opens the run, plans, trains to the end and prints the summary. Returns the exit status, with any
 * failure logged. */
int train_launch(struct train *train);
void train_dry_run(const struct train *train); /* prints the steps of train_launch */
/* Prints and records the end of the run. `collect` may be NULL. Returns the exit status. */
int train_finish(struct train *train, struct summary *summary, struct collect *collect);
/* Completes `summary` from the run, and returns it as JSON, which the caller frees. */
struct json *train_result(const struct train *train, struct summary *summary);
/* Records the result, which it takes, and sends it to all attached clients. */
void train_close(struct train *train, struct json *result);
void train_store_result(const struct train *train, const struct json *result); /* as result.json */
int train_exit_status(enum supervise_end end);
/* Then runs the command of --notify, if the run ended: it may use the directory again. */
void train_release(struct train *train);

#endif
