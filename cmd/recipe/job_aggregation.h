/* The aggregators that the ranks of a job will choose, for commands that run before them. */
#ifndef DSTRAIN_CMD_RECIPE_JOB_AGGREGATION_H
#define DSTRAIN_CMD_RECIPE_JOB_AGGREGATION_H

#include "lib/plan/aggregation.h"
#include "runtime/job/job.h"

/* Returns the recipe's part of the planner's input. AGGREGATION_ALLREDUCE: no aggregators. */
static inline struct aggregation_env job_aggregation(const struct job *job)
{
	const struct sync_strategy *strategy = job_strategy(job);
	struct aggregation_env env = { .mode = AGGREGATION_ALLREDUCE };

	if (strategy && strategy->planning.aggregation)
		strategy->planning.aggregation(job->sync.params, &env);
	return env;
}

#endif
