/*
 * Aryl (Li et al., 2022) trains on idle inference servers, and scales elastic jobs:
 *   order       jobs get their minimum slots, shortest remaining time first (policy_time_left)
 *   knapsack    the remaining slots go where they save most time in total (knapsack.c)
 *   reclaiming  the loaned host with the lowest preemption cost returns first (loans.c)
 */
#include "lib/schedule/aryl.h"

#include <math.h>

#include "lib/schedule/stretch.h"

/* Time that a job still needs with its least slots; INFINITY: unknown. */
static double policy_time_left(const struct schedule_job *job)
{
	return job->step_s && !isnan(job->steps_left) ? job->steps_left * job->step_s[job->least]
						      : INFINITY;
}

/* Shortest job first, for jobs whose lengths are known. */
const struct schedule_policy policy_sjf = {
	.entry = { .name = "sjf", .summary = "shortest remaining time first, without preemption" },
	.rank = policy_time_left,
	.ahead = "is shorter",
	.passes = true,
};

enum { PERIOD_S = 300 };

/* The two mechanisms on a queue by arrival, each alone and both together. */
const struct schedule_policy policy_loan = {
	.entry = { .name = "loan",
		   .summary = "fifo with borrowed hosts; hosts are given back in the order that "
			      "preempts the fewest jobs" },
	.ahead = "was submitted earlier",
	.borrows = true,
};

const struct schedule_policy policy_elastic = {
	.entry = { .name = "elastic",
		   .summary = "fifo; every 5 minutes, a knapsack solver gives idle slots to "
			      "elastic jobs" },
	.ahead = "was submitted earlier",
	.stretch = stretch_exactly,
	.period_s = PERIOD_S,
};

const struct schedule_policy policy_aryl_fifo = {
	.entry = { .name = "aryl_fifo", .summary = "the loan and elastic policies combined" },
	.ahead = "was submitted earlier",
	.borrows = true,
	.stretch = stretch_exactly,
	.period_s = PERIOD_S,
};

const struct schedule_policy policy_aryl = {
	.entry = { .name = "aryl", .summary = "the sjf, loan and elastic policies combined" },
	.rank = policy_time_left,
	.ahead = "is shorter",
	.passes = true,
	.borrows = true,
	.stretch = stretch_exactly,
	.period_s = PERIOD_S,
};
