/* Does what the coordinator of an elastic run cannot do without a login: starts keepers on hosts
 * that are new or have been restarted. The coordinator decides whether they train. */
#ifndef DSTRAIN_CMD_UNATTENDED_RECRUITER_H
#define DSTRAIN_CMD_UNATTENDED_RECRUITER_H

#include <pthread.h>

#include "cmd/recipe/loaded_job.h"
#include "cmd/train/state/train.h"

/* The caller sets the first block, which borrows, and zeroes the rest. */
struct recruiter {
	const struct rundir *rundir;
	const struct json *record;
	const struct train *train; /* NULL: the run is loaded when a host needs it */

	struct job_load load;
	struct train loaded;
	struct json *_Atomic lost; /* the hosts of the latest status, for the thread */
	struct json *_Atomic news; /* the next `errors`, from the thread */
	struct json *errors;	   /* why hosts could not be recruited, by name */
	pthread_t thread;
	bool runs;
	volatile int stop;
};

/* Notes the absent hosts of a status, and adds this machine's errors to them. Does not block. */
void recruiter_update(struct recruiter *recruiter, struct json *status);
/* Passes a resize on to the coordinator, and records it; a control_resizer. */
int recruiter_resize(void *recruiter, const struct json *question, struct error *err);
void recruiter_release(struct recruiter *recruiter);

#endif
