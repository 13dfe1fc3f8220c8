/* Summary statistics of a simulated policy. */
#ifndef DSTRAIN_CMD_SIMULATE_OUTCOME_H
#define DSTRAIN_CMD_SIMULATE_OUTCOME_H

#include "lib/schedule/replay.h"

struct json;
struct table;

struct outcome_spread {
	double mean, median, p95;
};

struct simulation_outcome {
	const char *policy;
	struct outcome_spread waited, took; /* queueing and completion time, in seconds */
	struct replay replay;		    /* its times are sorted; the caller releases it */
};

void outcome_make(struct simulation_outcome *outcome, const struct replay_env *env);
/* The first outcome is the baseline for speedups. `table` must be zeroed. */
void outcome_table(struct table *table, const struct simulation_outcome *outcomes, size_t count);
struct json *outcome_json(const struct simulation_outcome *outcomes, size_t count);
/* Returns the curves and statistics for the HTML page. */
struct json *outcome_curves(const struct simulation_outcome *outcomes, size_t count, size_t jobs);

#endif
