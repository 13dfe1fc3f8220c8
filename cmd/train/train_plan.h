/* Chooses the communication plan before workers train. */
#ifndef DSTRAIN_CMD_TRAIN_TRAIN_PLAN_H
#define DSTRAIN_CMD_TRAIN_TRAIN_PLAN_H

#include "cmd/train/train_links.h"
#include "lib/protocol/rank_plan.h"

struct error;
struct json;
struct train;

#define TRAIN_PLAN_AUTO "auto" /* kind in plan.json of a run with `--auto` */

/* Zeroed is valid and means no plan. */
struct train_plan {
	enum train_links source;
	struct rank_plan rank_plan; /* its world is 0 unless there is a plan */
	struct links known;	    /* links of all measured hosts, for train_plan_renew */
	struct json *record;	    /* new plan.json; NULL: no plan, or a restored one */
	char *why;		    /* one-line explanation of the choice; may be NULL */
	char *compression;	    /* cost or benefit of compression; may be NULL */
	size_t count;		    /* parameters of the model; 0: unknown */
	bool pending;		    /* it will be chosen once a command has built its model */
	bool restored;		    /* read from the run directory */
	bool warns;		    /* the recipe's compression slows the run down */
};

/* Call once the hosts are known. Determines the source of the links, and reads them if it is a
 * file. Any error is a usage error. */
int train_plan_prepare(struct train *train, struct error *err);
/* Plans with the known links and applies the choice to the recipe. Logs failures and returns the
 * exit status. */
int train_plan_choose(struct train *train);
/* Measures the links if needed, chooses a plan, and writes links.json and plan.json to the run
 * directory. Logs failures and returns the exit status. */
int train_plan_make(struct train *train);
/* Chooses a pending plan for the model in load->outline, and records it with the final recipe. */
int train_plan_complete(struct train *train, struct error *err);
/* Like train_plan_make, for the current hosts of an elastic run. Measures the links only if a host
 * is new. Returns EXIT_LOST if a host is lost meanwhile. */
int train_plan_renew(struct train *train);
/* Reads the saved plan from the run directory. */
int train_plan_restore(struct train *train, struct error *err);
const struct plan *train_plan_chosen(const struct train *train); /* NULL: none */
/* Returns the plan if it predicts the step time of the run's strategy, otherwise NULL. */
const struct plan *train_plan_prediction(const struct train *train);
void train_plan_release(struct train_plan *plan);

#endif
