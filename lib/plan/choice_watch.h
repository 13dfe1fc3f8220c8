/*
 * Follows the steps of an `--auto` run, and tells when to measure the links again or to switch to
 * another choice. Pure; runs on rank 0.
 */
#ifndef DSTRAIN_LIB_PLAN_CHOICE_WATCH_H
#define DSTRAIN_LIB_PLAN_CHOICE_WATCH_H

#include "lib/plan/choice_search.h"

struct choice_watch;

/* Sums over one rank's steps in an interval. */
struct choice_report {
	double steps, step_s, compute_s, comm_s;
	double loss, samples; /* `samples` is 0 if the loss is unknown */
};

/* The abilities of the ranks. */
struct choice_ranks {
	double host_spare, gpu_spare; /* least free memory of a rank, in bytes per parameter */
	double flops_per_s;	      /* like the next, see struct choice_env */
	int gpus;
	int needs_equal; /* nonzero rules out weights that differ, for good */
};

enum choice_action { CHOICE_KEEP, CHOICE_MEASURE, CHOICE_SWITCH };

/* Copies `env`, and borrows its links and host_of. `current` is in force; NULL: nothing is. If it
 * has `keeps`, the workers have restarted for it, and it is the first choice. */
struct choice_watch *choice_watch_new(const struct choice_env *env, const struct choice *current);
void choice_watch_free(struct choice_watch *watch); /* may be NULL */

/* Adds reports[world] of an interval in which the current choice was in force. */
void choice_watch_add(struct choice_watch *watch, const struct choice_report *reports);
/* Call after replacing the contents of env->links with a new measurement. */
void choice_watch_measured(struct choice_watch *watch);
/* Reports the measured step factor of the setting in force. Values below 1 count as 1. It is
 * ignored if it is not finite, for exact sums, and between a CHOICE_SWITCH and the next
 * choice_watch_add, when it can only be that of the former setting. */
void choice_watch_factor(struct choice_watch *watch, double factor);
void choice_watch_ranks(struct choice_watch *watch, const struct choice_ranks *ranks);
/* Call after every step, with the time spent on averaging the weights to evaluate or save them. */
void choice_watch_pause(struct choice_watch *watch, double seconds);
/* Returns a warning, once, if the best choice has not fit in memory; else NULL. Caller frees. */
char *choice_watch_warning(struct choice_watch *watch);
/* For CHOICE_SWITCH, sets *out, which the caller releases. It then counts as being in force,
 * unless it leaves hosts out. */
enum choice_action choice_watch_judge(struct choice_watch *watch, uint64_t step,
				      struct choice *out);
/* Returns the steps of the next interval. Its messages arrive before the one after it ends. */
size_t choice_watch_interval(const struct choice_watch *watch);
const double *choice_watch_compute(const struct choice_watch *watch); /* as in choice_env */

#endif
