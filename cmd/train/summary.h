/* Summary of a run that ended, as a table and as JSON. */
#ifndef DSTRAIN_CMD_TRAIN_SUMMARY_H
#define DSTRAIN_CMD_TRAIN_SUMMARY_H

#include <stddef.h>
#include <stdint.h>

#include "lib/orchestrator/supervise.h"
#include "lib/rundir/progress.h"

struct error;
struct json;
struct plan;

/* All borrowed. */
struct summary {
	enum supervise_end end;
	const struct error *why; /* read unless done or stopped */
	const char *report;	 /* lines on a failure; may be NULL */
	const char *name, *rundir;
	size_t hosts, world;
	uint64_t checkpoint_step; /* 0: none */
	struct progress_totals totals;
	size_t patience;	 /* as in the recipe: evaluations that may have ended training */
	const struct plan *plan; /* NULL: none */
	const char *strategy;	 /* its name if the plan does not predict its steps, else NULL */
	double started;		 /* start of this attempt, since 1970 */
	int exit_status;
};

struct json *summary_json(const struct summary *summary); /* caller frees */
/* For a run with nothing left to train: its stored result, or summary_json if it has none that is
 * complete at this step; `is_stored` tells which. Caller frees. */
struct json *summary_of_complete(const struct summary *summary, bool *is_stored);
/* Prints the result of summary_json. */
void summary_print(const struct json *result);
/* Logs why the run ended early, and how to continue it. Of a complete run, warns if the model
 * does not beat the baseline. */
void summary_tell(const struct json *result);

#endif
