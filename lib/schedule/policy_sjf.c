/* Shortest job first, for jobs whose lengths are known. */
#include <math.h>

#include "lib/schedule/policies.h"

/* Time that it still needs with its least slots; INFINITY: unknown. */
static double time_left(const struct schedule_job *job)
{
	return job->step_s && !isnan(job->steps_left) ? job->steps_left * job->step_s[job->least]
						      : INFINITY;
}

const struct schedule_policy policy_sjf = {
	.entry = { .name = "sjf", .summary = "shortest remaining time first, without preemption" },
	.rank = time_left,
	.ahead = "is shorter",
	.passes = true,
};
