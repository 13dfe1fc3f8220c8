/* The waiting jobs of a simulation, in the policy's order. */
#ifndef DSTRAIN_LIB_SCHEDULE_BACKLOG_H
#define DSTRAIN_LIB_SCHEDULE_BACKLOG_H

#include "lib/schedule/schedule.h"

/* Neither the job nor its rank in the policy may change while it waits. */
struct backlog_job {
	struct schedule_job job; /* `waited_s` excludes the current wait */
	double since;		 /* start of the current wait */
	bool waits, seen;	 /* seen: within backlog_view */
};

struct backlog {
	const struct schedule_policy *policy;
	struct backlog_job **line; /* [room], jobs from `head` to `end` */
	size_t head, end, room;
	size_t needs; /* sum of the jobs' minimum slots */
	struct backlog_wait {
		struct backlog_job *job;
		double since;
	} * waits; /* sorted by start, from `oldest`; includes ended waits */
	size_t oldest, wait_count;
};

void backlog_add(struct backlog *backlog, struct backlog_job *job, double now);
void backlog_remove(struct backlog *backlog, struct backlog_job *job);
void backlog_release(struct backlog *backlog);

/* Lists the candidates for `slots` slots: all jobs, or the first in line plus some that have waited
 * too long. Returns their number. `out` must have capacity for all waiting jobs. */
size_t backlog_view(struct backlog *backlog, struct backlog_job **out, size_t slots, double now);

#endif
