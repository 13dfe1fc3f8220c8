/* All policies of the scheduler; the first is the default. */
#include "lib/schedule/policy.h"

#include "lib/base/memory.h"
#include "lib/schedule/aryl.h"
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

static const struct entry *const entries[] = { &policy_least.entry,   &policy_fifo.entry,
					       &policy_sjf.entry,     &policy_loan.entry,
					       &policy_elastic.entry, &policy_aryl_fifo.entry,
					       &policy_aryl.entry,    NULL };

const struct registry schedule_policies = { .category = "policy",
					    .noun = "scheduling policy",
					    .entries = entries };
