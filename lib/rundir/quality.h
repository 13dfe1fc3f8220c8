/* Follows the quality of a run: its step factor over all steps, and its training loss. */
#ifndef DSTRAIN_LIB_RUNDIR_QUALITY_H
#define DSTRAIN_LIB_RUNDIR_QUALITY_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/quality/estimate.h"
#include "lib/quality/rise.h"

struct control_step;

/* Zeroed is valid. */
struct quality {
	bool adapts; /* the run changes its strategy by itself, so a large factor is no fault */
	struct estimate estimate;
	struct rise rise;
	double steps, exact_steps; /* so far, and those that bsp needs for the same progress */
	double pending;		   /* further steps, which have no estimate yet */
	bool measured;		   /* some step was inexact */
	bool warned_behind, warned_rise;
};

/* Continues from the factor of `steps` earlier steps; 0: they were exact, or not measured. */
void quality_restore(struct quality *quality, uint64_t steps, double factor);
/* Adds the reports of a step, parts[ranks], and their sum. Logs warnings. `steps` is the length of
 * the run, or 0 if it is unknown. */
void quality_add(struct quality *quality, const struct control_step *sum,
		 const struct control_step *parts, uint32_t ranks, uint64_t steps);
/* Returns 0 if the run is exact, or has no estimate yet. */
double quality_factor(const struct quality *quality);

#endif
