/* Probes the links between two steps and plans again, for the controller of a run with a named
 * strategy. */
#ifndef DSTRAIN_RUNTIME_TRAIN_REPLAN_H
#define DSTRAIN_RUNTIME_TRAIN_REPLAN_H

#include "lib/plan/choice_watch.h"
#include "runtime/train/replan_watch.h"

struct job;
struct loop;
struct rank_plan;

/* Set the first five fields and zero the rest. Pointers are borrowed. */
struct replan {
	struct loop *loop;
	const struct job *job;
	const struct rank_plan *current; /* its plan has no phases if the run began without one */
	void (*describe)(const struct replan *replan, struct plan_env *env); /* adds the job */
	size_t ranks_here; /* that share this host */

	/* On rank 0. */
	struct replan_watch watch;
	int failures;	    /* incomplete probes; each doubles the time limit */
	struct plan first;  /* as the ranks began; may be zeroed */
	struct choice next; /* world 0: none */
};

void replan_begin(struct replan *replan);
/* On rank 0; like choice_watch_judge and choice_watch_interval. */
enum choice_action replan_decide(struct replan *replan, size_t step, struct choice *out);
size_t replan_interval(const struct replan *replan);
/* Collective, after CHOICE_MEASURE. `links` has a brief measurement. If that confirms a change, a
 * probe replaces it on rank 0, and the next decision may be CHOICE_SWITCH. */
int replan_measure(struct replan *replan, struct links *links, struct error *err);
void replan_release(struct replan *replan);

#endif
