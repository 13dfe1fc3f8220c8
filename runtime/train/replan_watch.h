/* Decides when a run with a named strategy measures its links again, and whether it takes a new
 * plan. Pure; runs on rank 0. */
#ifndef DSTRAIN_RUNTIME_TRAIN_REPLAN_WATCH_H
#define DSTRAIN_RUNTIME_TRAIN_REPLAN_WATCH_H

#include <stddef.h>

#include "lib/links/slowdown.h"

#define REPLAN_SAVED 0.5 /* part of the wait that a new plan may be hoped to save */

struct choice_report;
struct plan;

struct replan_times {
	double steps, step_s, compute_s, comm_s;
};

/* Set the first two fields, zero the rest, and call replan_watch_expect. */
struct replan_watch {
	size_t patience; /* steps that must be slow */
	double probe_s;	 /* expected duration of a probe */

	double wait_s, comm_s;	  /* expected per step; NAN: those of the next sample */
	struct replan_times sums; /* of the incomplete sample */
	struct replan_times last; /* means of the last sample */
	struct slowdown slowdown;
	double measured_step_s; /* last.step_s at the latest measurement; 0: none */
	double load;		/* runnable threads per CPU at the latest measurement */
	bool on_trial;		/* a new plan has not yet met its prediction */
	/* The run has left a faster plan. Steps that avoid the congested link hardly show its
	 * recovery, so the links are measured from time to time. */
	bool may_return;
	bool recovered; /* the latest brief measurement favours that plan */
};

/* Expects the predicted times of `plan`, or with NULL, the times of the first steps. */
void replan_watch_expect(struct replan_watch *watch, const struct plan *plan);
/* Adds reports[world] of an interval. */
void replan_watch_add(struct replan_watch *watch, const struct choice_report *reports, int world);
/* True if the links may have changed, and the remaining steps could repay a probe. */
bool replan_watch_is_due(const struct replan_watch *watch, double steps_left);
/* `current` is the plan in force, priced on new links. Returns true if these account for the change
 * of the steps, which is not so if the ranks wait for busy CPUs. */
bool replan_watch_explains(const struct replan_watch *watch, const struct plan *current);
bool replan_is_faster(const struct plan *plan, const struct plan *other); /* enough to switch */
/* Call after a complete probe, with both plans priced on its links. `next` may be NULL. Returns
 * true if `next` is to replace `current`. */
bool replan_watch_choose(struct replan_watch *watch, const struct plan *current,
			 const struct plan *next);

#endif
