/* All policies of the scheduler; the first is the default. */
#include "lib/schedule/policy.h"

#include <math.h>

#include "lib/base/memory.h"
#include "lib/schedule/stretch.h"

/* Slot time at which a job leaves a level. */
static const double levels[] = { 30 * 60, 4 * 3600 };

static double level(const struct schedule_job *job)
{
	int above = 0;

	for (size_t i = 0; i < ARRAY_SIZE(levels); i++)
		above += job->service_s >= levels[i];
	return above;
}

/* Least attained service first, in levels (Gu et al., "Tiresias", NSDI 2019), then growth where it
 * saves most. Needs no lengths; jobs of unknown length do not grow. */
static const struct schedule_policy policy_least = {
	.entry = { .name = "least",
		   .summary = "least attained service first, with preemption; idle slots go where "
			      "they save most time" },
	.rank = level,
	.ahead = "has used less slot time",
	.pauses = true,
	.passes = true,
	.borrows = true,
	.stretch = stretch_greedily,
	.period_s = 60,
};

/* First in, first out. */
static const struct schedule_policy policy_fifo = {
	.entry = { .name = "fifo",
		   .summary =
			   "first come, first served; a job that does not fit blocks later jobs" },
	.ahead = "was submitted earlier",
};

/* Time that a job still needs with its least slots; INFINITY: unknown. */
static double policy_time_left(const struct schedule_job *job)
{
	return job->step_s && !isnan(job->steps_left) ? job->steps_left * job->step_s[job->least]
						      : INFINITY;
}

/* Shortest job first, for jobs whose lengths are known. */
static const struct schedule_policy policy_sjf = {
	.entry = { .name = "sjf", .summary = "shortest remaining time first, without preemption" },
	.rank = policy_time_left,
	.ahead = "is shorter",
	.passes = true,
};

enum { PERIOD_S = 300 };

/* Aryl (Li et al., 2022), which starts the shortest jobs first, and its two mechanisms on a queue
 * by arrival, each alone and both together. */
static const struct schedule_policy policy_loan = {
	.entry = { .name = "loan",
		   .summary = "fifo with borrowed hosts; hosts are given back in the order that "
			      "preempts the fewest jobs" },
	.ahead = "was submitted earlier",
	.borrows = true,
};

static const struct schedule_policy policy_elastic = {
	.entry = { .name = "elastic",
		   .summary = "fifo; every 5 minutes, a knapsack solver gives idle slots to "
			      "elastic jobs" },
	.ahead = "was submitted earlier",
	.stretch = stretch_exactly,
	.period_s = PERIOD_S,
};

static const struct schedule_policy policy_aryl_fifo = {
	.entry = { .name = "aryl_fifo", .summary = "the loan and elastic policies combined" },
	.ahead = "was submitted earlier",
	.borrows = true,
	.stretch = stretch_exactly,
	.period_s = PERIOD_S,
};

static const struct schedule_policy policy_aryl = {
	.entry = { .name = "aryl", .summary = "the sjf, loan and elastic policies combined" },
	.rank = policy_time_left,
	.ahead = "is shorter",
	.passes = true,
	.borrows = true,
	.stretch = stretch_exactly,
	.period_s = PERIOD_S,
};

static const struct entry *const entries[] = { &policy_least.entry,   &policy_fifo.entry,
					       &policy_sjf.entry,     &policy_loan.entry,
					       &policy_elastic.entry, &policy_aryl_fifo.entry,
					       &policy_aryl.entry,    NULL };

const struct registry schedule_policies = { .category = "policy",
					    .noun = "scheduling policy",
					    .entries = entries };
