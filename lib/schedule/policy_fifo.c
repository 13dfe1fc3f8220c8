/* First in, first out. */
#include "lib/schedule/policies.h"

const struct schedule_policy policy_fifo = {
	.entry = { .name = "fifo",
		   .summary =
			   "first come, first served; a job that does not fit blocks later jobs" },
	.ahead = "was submitted earlier",
};
