/* Assigns slots on machines to jobs; lib/schedule decides how many. Performs no I/O. */
#ifndef DSTRAIN_LIB_QUEUE_DECISION_H
#define DSTRAIN_LIB_QUEUE_DECISION_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/queue/step_times.h"

struct job_queue;
struct machines;
struct schedule_policy;

/* A queued job, with the progress reported by its run. */
struct decision_job {
	bool fixed;	   /* cannot be resized now, or a resize is pending */
	double steps_left; /* NAN: unknown */
	double steps_done;
	double duration_s;	 /* the user's estimate, on its minimum slots; 0: none */
	double restart_s;	 /* as in struct schedule_job */
	struct step_times times; /* empty: it never ran */

	/* out: */
	size_t *slots; /* [job's host_count]; owned */
	char *why;     /* explanation; owned; NULL if the job is fixed, finished or far back in the
			  queue */
	double ends_s; /* expected time until it finishes; NAN: unknown */
};

struct queue_decision {
	const struct job_queue *queue;
	const struct machines *machines;
	const struct schedule_policy *policy; /* NULL: the default */
	struct decision_job *jobs;	      /* [count], in queue order */
	size_t count;			      /* the queue may have grown since */
	double pause_s;			      /* time that a job loses when its slots change */
	double usual_s;			      /* assumed duration_s of a job without an estimate */
	double now;			      /* Unix time */
};

void decide(struct queue_decision *decision);
size_t decision_slots(const struct queue_decision *decision,
		      size_t job);			/* the job's new slot count */
void decision_release(struct queue_decision *decision); /* frees the outputs of decide() */

#endif
