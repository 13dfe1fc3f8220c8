/* Accumulates the step factor of a run, and warns about a run that falls behind or degrades. */
#include "lib/rundir/quality.h"

#include <math.h>

#include "lib/protocol/control.h"
#include "lib/system/log.h"

enum { FEWEST_STEPS = 64, MOST_STEPS = 1000 }; /* before a warning; between these, a tenth */

static const double WELL_BEHIND = 4 / 3.0; /* a quarter of the steps is lost */

static const char *const remedies[ESTIMATE_CAUSES] = {
	[ESTIMATE_ADAPTIVE] = "each rank's optimizer normalises by its own, noisier gradients; use "
			      "sync=bsp with compress=qsgd, or a larger train.batch",
	[ESTIMATE_SKEW] = "the ranks train on different data; use sync=bsp with compress=qsgd, or "
			  "shuffle the data between the ranks",
	[ESTIMATE_DRIFT] = "the ranks train on different or stale weights; lower sync.period if "
			   "the strategy has one, or use sync=bsp",
	[ESTIMATE_COMPRESSION] = "compression distorts the gradients; compress less, for example "
				 "with compress=qsgd, or a higher compress.rank for powersgd",
};

/* Compression leaves the replicas apart even if they average in every step. */
static const char *remedy_for(enum estimate_cause cause, unsigned flags)
{
	if (cause == ESTIMATE_DRIFT && flags & SKETCH_COMPRESSED && !(flags & SKETCH_ASYNCHRONOUS))
		return "compressed averages leave the ranks with different weights; compress less, "
		       "or lower sync.period if the strategy has one";
	return remedies[cause];
}

void quality_restore(struct quality *quality, uint64_t steps, double factor)
{
	quality->measured = factor >= 1;
	if (!quality->measured && !quality->adapts)
		return;
	quality->steps = (double)steps;
	quality->exact_steps = quality->steps / fmax(factor, 1);
}

double quality_factor(const struct quality *quality)
{
	return quality->measured ? quality->steps / quality->exact_steps : 0;
}

static void add_sketches(struct quality *quality, const struct estimate_step *step, uint64_t steps)
{
	double enough = fmin(fmax((double)steps / 10, FEWEST_STEPS), MOST_STEPS), recent;
	enum estimate_cause cause = ESTIMATE_DRIFT;

	estimate_add(&quality->estimate, step);
	recent = estimate_factor(&quality->estimate, &cause);
	quality->pending++;
	if (isnan(recent))
		return;
	quality->steps += quality->pending;
	quality->exact_steps += quality->pending / recent;
	quality->pending = 0;
	quality->measured |= step->first->flags & SKETCH_INEXACT;
	if (quality->adapts || quality->warned_behind || quality->steps < enough ||
	    fmin(recent, quality_factor(quality)) < WELL_BEHIND)
		return;
	quality->warned_behind = true;
	log_warn("so far, this run needs about %.1f times the steps of bsp for the same loss, "
		 "because %s",
		 quality_factor(quality), remedy_for(cause, step->first->flags));
}

void quality_add(struct quality *quality, const struct control_step *sum,
		 const struct control_step *parts, uint32_t ranks, uint64_t steps)
{
	const struct rise *rise = &quality->rise;

	add_sketches(quality,
		     &(struct estimate_step){ &parts->sketch, sizeof(*parts), ranks,
					      sum->drift.staleness },
		     steps);
	if (quality->warned_rise || sum->count == 0 ||
	    !rise_add(&quality->rise, sum->step, sum->loss_sum / (double)sum->count))
		return;
	quality->warned_rise = true;
	log_warn("the training loss has risen from %.3g at step %llu to %.3g at step %llu, and "
		 "stays high; %slower the learning rate or clip the gradients",
		 rise->least, (unsigned long long)rise->least_step, rise->last,
		 (unsigned long long)sum->step,
		 parts->sketch.flags & SKETCH_INEXACT ? "use sync=bsp without compression, " : "");
}
