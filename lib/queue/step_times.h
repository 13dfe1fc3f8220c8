/* A job's step time in seconds, as a function of its number of ranks. */
#ifndef DSTRAIN_LIB_QUEUE_STEP_TIMES_H
#define DSTRAIN_LIB_QUEUE_STEP_TIMES_H

#include <stddef.h>

struct error;
struct plan_scaling;

/* Zeroed is valid and empty. */
struct step_times {
	double *measured; /* [most + 1]; 0: not measured */
	size_t most;
	double *planned; /* [planned_most + 1]; only ratios are used, because plans omit part of
			    each step; NULL: none */
	size_t planned_most;
};

void step_times_note(struct step_times *times, size_t ranks, double step_s);
/* Predicts the times for all rank counts that fit on the hosts. Changes nothing on error. */
int step_times_plan(struct step_times *times, const struct plan_scaling *scaling,
		    struct error *err);
/* Returns "measured", "planned" (scaled from the nearest measurement) or "guessed". */
const char *step_times_source(const struct step_times *times, size_t ranks);
/* Times for 0 to `most` ranks; caller frees. */
double *step_times_fill(const struct step_times *times, size_t most);
void step_times_release(struct step_times *times);

#endif
