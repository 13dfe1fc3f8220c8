/*
 * Switches the strategy, scheme and batch shares of an `--auto` run between steps, or the plan of a
 * run with a named strategy (replan.h).
 *
 * At the end of each interval of steps, every rank sends its times to rank 0. At the end of the
 * next, rank 0 judges them (lib/plan/choice_watch.h) and sends a verdict, which the ranks read at
 * the end of the third. No rank therefore waits for a message, unless there is something to do.
 */
#ifndef DSTRAIN_RUNTIME_TRAIN_CONTROLLER_H
#define DSTRAIN_RUNTIME_TRAIN_CONTROLLER_H

#include <stddef.h>

#include "runtime/coll/coll.h"

struct choice;
struct controller;
struct error;
struct job;
struct links;
struct loop;
struct rank_plan;
struct replan;

/* All pointers are borrowed. */
struct controller_env {
	/* The ranks that follow the decisions. They begin with those of loop->world, and continue
	 * with the carriers of any further slices of the model. */
	struct net *net;
	struct group group;
	struct loop *loop;
	const struct job *job;
	const struct rank_plan *plan;
	struct replan *replan; /* NULL under `--auto` */
	struct links *links;   /* the plan's, or measured; the controller updates them */
	size_t ranks_here;     /* that share this host's memory */
	double start_s;	       /* that the worker took to load its job and to connect */
	/* Replaces the strategy, the exchange and the shares. The weights are equal on all ranks.
	 */
	int (*rebuild)(void *arg, const struct choice *choice, struct error *err);
	void *arg;
};

/* Returns the decision with which ranks start after `step` steps, or NULL if they need a new one.
 */
const struct choice *controller_inherited(const struct rank_plan *plan, size_t step);
/* Collective. Sets *links to the plan's links, or measures them if they are unknown. */
int controller_links(struct links *links, const struct rank_plan *plan, const struct loop *loop,
		     struct error *err);

/* Collective over env->group. Returns 1 if `next` lets the weights differ, although the unchanged
 * script of some rank needs them equal. That need may be newer than the reports behind `next`. */
int controller_veto(const struct controller_env *env, const struct choice *next, struct error *err);

/* Sets the hooks of env->loop. */
struct controller *controller_new(const struct controller_env *env);
void controller_free(struct controller *controller); /* may be NULL; before net_close */

#endif
