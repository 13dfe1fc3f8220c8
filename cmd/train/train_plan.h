/* Chooses the communication plan before workers train. */
#ifndef DSTRAIN_CMD_TRAIN_TRAIN_PLAN_H
#define DSTRAIN_CMD_TRAIN_TRAIN_PLAN_H

#include "cmd/train/train_links.h"
#include "lib/protocol/rank_plan.h"

struct error;
struct json;
struct train;

/* Zeroed is valid, and no plan. */
struct train_plan {
	enum train_links source;
	struct rank_plan rank_plan; /* its world is 0 unless there is a plan */
	struct links known;	    /* of all hosts that were measured; for train_plan_renew */
	struct json *record;	    /* new plan.json; NULL: no plan, or a restored one */
	char *why;		    /* the choice in one line; may be NULL */
	char *compression;	    /* its cost or saving; may be NULL */
	bool restored;		    /* it is that of the run directory, and needs no making */
	bool warns;		    /* compression slows the run, and the recipe sets it */
};

/* Once the hosts are known: finds the source of the links, and reads those of a file. An error is
 * the user's. */
int train_plan_prepare(struct train *train, struct error *err);
/* Plans with the links known by now, and sets the choice in the recipe. Returns the exit status,
 * with any failure logged. */
int train_plan_choose(struct train *train);
/* Measures links if needed, chooses a plan, and writes links.json and plan.json to the run
 * directory. Returns as train_plan_choose. */
int train_plan_make(struct train *train);
/* The same for the hosts that an elastic run has now. Measures links only if those of a host are
 * not known. EXIT_LOST: a host was lost meanwhile. */
int train_plan_renew(struct train *train);
/* Reads the plan of the run directory instead. */
int train_plan_restore(struct train *train, struct error *err);
/* The plan, if it predicts the steps of the run's strategy; else NULL. */
const struct plan *train_plan_prediction(const struct train *train);
void train_plan_release(struct train_plan *plan);

#endif
