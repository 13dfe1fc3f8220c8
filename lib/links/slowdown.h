/* Detects from the times of training steps that the links may have changed, and limits how often
 * they are measured. Pure. */
#ifndef DSTRAIN_LIB_LINKS_SLOWDOWN_H
#define DSTRAIN_LIB_LINKS_SLOWDOWN_H

#include <stdbool.h>

#define SLOWDOWN_SLOW 0.25 /* unexpected wait that matters, as a fraction of a step */

/* Means over successive steps. */
struct slowdown_sample {
	double steps, step_s;
	double excess_s; /* unexpected wait for the network; NAN: unknown */
	bool quick;	 /* communication was far quicker than expected */
};

/* Zeroed is valid. */
struct slowdown {
	double elapsed_s;
	int slow, quick;     /* successive samples that were so */
	double measure_at_s; /* earliest elapsed_s of the next measurement */
	int measurements;    /* each doubles the pause after it; reset this when one has helped */
};

void slowdown_add(struct slowdown *slowdown, const struct slowdown_sample *sample);
bool slowdown_is_due(const struct slowdown *slowdown); /* the links should be measured */
/* Call after a measurement. The pause before the next is at least `least_s`. */
void slowdown_measured(struct slowdown *slowdown, double least_s);

#endif
