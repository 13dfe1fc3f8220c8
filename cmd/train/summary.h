/* Summary of a finished run, as a table and as JSON. */
#ifndef DSTRAIN_CMD_TRAIN_SUMMARY_H
#define DSTRAIN_CMD_TRAIN_SUMMARY_H

#include <stddef.h>
#include <stdint.h>

#include "lib/orchestrator/supervise.h"
#include "lib/rundir/progress.h"

struct error;
struct json;
struct plan;
struct table;

/* All borrowed. */
struct summary {
	enum supervise_end end;
	const struct error *why; /* unused if the run is done or stopped */
	const char *report;	 /* details of a failure; may be NULL */
	bool diverged;		 /* the last attempt ended with NaN or infinite values */
	const char *name, *rundir;
	size_t hosts, world;
	uint64_t checkpoint_step; /* 0: none */
	struct progress_totals totals;
	size_t patience;	 /* train.patience of the recipe */
	size_t emulated_hosts;	 /* 0: the network is real */
	const struct plan *plan; /* NULL: none */
	const char *strategy;	 /* set only if the plan does not predict this strategy */
	double started;		 /* start of this attempt, in Unix time */
	int exit_status;
};

struct json *summary_json(const struct summary *summary); /* caller frees */
bool summary_is_done(const struct json *result);	  /* `result` may be NULL */
/* For a run with no steps left: returns its stored result if that is complete, otherwise
 * summary_json. Sets *is_stored accordingly. Caller frees. */
struct json *summary_of_complete(const struct summary *summary, bool *is_stored);
/* Prints the result of summary_json and the next commands. `epochs`: begins with the table of
 * evaluations, which the user has not seen yet. */
void summary_print(const struct json *result, bool epochs);
/* Adds the model, steps, times and traffic of a command, from its result or its status. */
void summary_add_steps(struct table *table, const struct json *facts);
void summary_add_files(struct table *table, const struct json *result); /* the model and outputs */
/* Logs why the run ended early and how to resume it. For a completed run, warns if the model does
 * not beat the baseline. */
void summary_log(const struct json *result);

#endif
