/* Decides when a run with a named strategy measures its links again, and takes a new plan. */
#include "runtime/train/replan_watch.h"

#include <math.h>

#include "lib/plan/choice_watch.h"

static const double SAMPLE_S = 1.5;	/* shortest sample */
static const double CHANGED = 1.4;	/* ratio of communication times that is not noise */
static const double EXPLAINED = 1. / 3; /* part of the wait that the links must account for */
static const double WORTH = 0.1;	/* smallest gain of a new plan, as a fraction of the time */
/* Busy CPUs delay the messages of a measurement too. Per step, they are assumed to add this much
 * for each runnable thread of a CPU, up to a limit. */
static const double THREAD_S = 10e-3, MOST_NOISE_S = 60e-3;

static double measured_wait(const struct replan_watch *watch)
{
	return fmax(watch->last.step_s - watch->last.compute_s, 0);
}

void replan_watch_expect(struct replan_watch *watch, const struct plan *plan)
{
	watch->wait_s = plan ? plan->step_s - plan->compute_s : NAN;
	watch->comm_s = plan ? plan->comm_s : NAN;
	watch->sums = (struct replan_times){ 0 };
}

static void end_sample(struct replan_watch *watch)
{
	struct replan_times sums = watch->sums;

	watch->sums = (struct replan_times){ 0 };
	watch->last = (struct replan_times){ .step_s = sums.step_s / sums.steps,
					     .compute_s = sums.compute_s / sums.steps,
					     .comm_s = sums.comm_s / sums.steps };
	if (isnan(watch->wait_s)) {
		watch->wait_s = measured_wait(watch);
		watch->comm_s = watch->last.comm_s;
	}
	slowdown_add(
		&watch->slowdown,
		&(struct slowdown_sample){ .steps = sums.steps,
					   .step_s = watch->last.step_s,
					   .excess_s = measured_wait(watch) - watch->wait_s,
					   .quick = CHANGED * watch->last.comm_s < watch->comm_s });
	if (watch->measured_step_s > 0 && watch->last.step_s > 2 * watch->measured_step_s)
		watch->slowdown.measure_at_s = 0; /* the backoff was for a lesser slowdown */
	if (watch->on_trial && watch->slowdown.slow == 0) {
		watch->on_trial = false;
		watch->slowdown.measurements = 0;
	}
}

/* The shortest step includes no wait for another rank's evaluation or checkpoint, and the longest
 * computation includes the wait for a straggler. */
void replan_watch_add(struct replan_watch *watch, const struct choice_report *reports, int world)
{
	struct replan_times *sums = &watch->sums;
	double step_s = INFINITY, compute_s = 0, comm_s = 0;

	for (int rank = 0; rank < world; rank++) {
		step_s = fmin(step_s, reports[rank].step_s);
		compute_s = fmax(compute_s, reports[rank].compute_s);
		comm_s = fmax(comm_s, reports[rank].comm_s);
	}
	sums->steps += reports->steps;
	sums->step_s += step_s;
	sums->compute_s += compute_s;
	sums->comm_s += comm_s;
	if (2 * sums->steps >= (double)watch->patience && sums->step_s >= SAMPLE_S)
		end_sample(watch);
}

bool replan_watch_is_due(const struct replan_watch *watch, double steps_left)
{
	const struct slowdown *slowdown = &watch->slowdown;
	bool rechecks = watch->may_return && slowdown->elapsed_s >= slowdown->measure_at_s;

	return (rechecks || slowdown_is_due(slowdown)) &&
	       REPLAN_SAVED * measured_wait(watch) * steps_left > watch->probe_s;
}

bool replan_watch_explains(const struct replan_watch *watch, const struct plan *current)
{
	double noise_s = fmin(THREAD_S * watch->load, MOST_NOISE_S);

	if (watch->recovered)
		return true;
	if (fabs(current->comm_s - watch->comm_s) < noise_s)
		return false;
	if (watch->slowdown.quick)
		return CHANGED * current->comm_s < watch->comm_s;
	return current->comm_s > CHANGED * watch->comm_s &&
	       current->comm_s > EXPLAINED * measured_wait(watch);
}

bool replan_is_faster(const struct plan *plan, const struct plan *other)
{
	return plan_seconds(plan) < (1 - WORTH) * plan_seconds(other);
}

bool replan_watch_choose(struct replan_watch *watch, const struct plan *current,
			 const struct plan *next)
{
	if (!replan_watch_explains(watch, current))
		return false;
	watch->on_trial = next && replan_is_faster(next, current);
	replan_watch_expect(watch, watch->on_trial ? next : current);
	return watch->on_trial;
}
