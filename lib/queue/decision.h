/* Decides which slots of which machines each job has from now on: lib/schedule says how many. Pure.
 */
#ifndef DSTRAIN_LIB_QUEUE_DECISION_H
#define DSTRAIN_LIB_QUEUE_DECISION_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/queue/step_times.h"

struct job_queue;
struct machines;

/* A job of the queue, with what only its run knows. */
struct decision_job {
	bool fixed; /* keeps its slots, or gets none: it is about to change them, or cannot */
	double steps_left;	 /* NAN: unknown */
	struct step_times times; /* empty: it never ran */

	/* out: */
	size_t *slots; /* [hosts of the job]; owned */
	char *why;     /* reason for them; owned, NULL: it is fixed, over, or far back */
	double ends_s; /* expected end, from now; NAN: unknown */
};

struct decision {
	const struct job_queue *queue;
	const struct machines *machines;
	struct decision_job *jobs; /* [count], as in the queue */
	size_t count;		   /* the queue may get more */
	double pause_s;		   /* time that a job loses when its slots change */
	double usual_s;		   /* duration of a job that never ran, with a single rank */
	double now;		   /* since 1970 */
};

void decide(struct decision *decision);
size_t decision_slots(const struct decision *decision, size_t job); /* its new number of slots */
void decision_release(struct decision *decision); /* what decide() has allocated */

#endif
