/* The interface between a run and the way in which it gets its plan: fixed before each attempt
 * (plan/fixed.c), or chosen by the ranks as they train (auto/). */
#ifndef DSTRAIN_CMD_TRAIN_STATE_PLANNER_H
#define DSTRAIN_CMD_TRAIN_STATE_PLANNER_H

#include <stdbool.h>
#include <stddef.h>

#include "cmd/planning/network.h"
#include "cmd/planning/planning.h"
#include "lib/protocol/rank_plan.h"

struct attempt;
struct progress_env;
struct settings;
struct train;

#define TRAIN_PLAN_AUTO "auto" /* kind in plan.json of a run with `--auto` */

struct planner {
	size_t state_size; /* of train_plan.state, which starts zeroed */

	/* Runs once the hosts are known, before plan.hosts applies. Errors are usage errors. */
	int (*open)(struct train *train, struct error *err);
	/* Reads the known links of the hosts that train. */
	int (*prepare)(struct train *train, struct error *err);
	/* Replaces `prepare` when a run is resumed. */
	int (*restore)(struct train *train, struct error *err);
	/* Replaces all of these on a coordinator, which has received the rank plan. */
	int (*adopt)(struct train *train, struct error *err);
	/* Sets the rank plan of the next attempt. Logs failures and returns the exit status. */
	int (*make)(struct train *train);
	/* Changes the recipe that the workers receive. */
	void (*recipe)(const struct train *train, struct settings *recipe);
	/* Runs when an attempt has opened its metrics, and may change `env`. */
	void (*watch)(struct train *train, struct progress_env *env);

	/* The rest is optional, for plans that change during the run. */

	void (*begin)(struct train *train); /* before the first attempt; may leave out hosts */
	void (*launch)(struct train *train, struct attempt *attempt); /* adds to its `supervise` */
	/* Runs after each attempt. Returns the reason for another attempt, or NULL. */
	const char *(*conclude)(struct train *train, struct attempt *attempt);
	/* Returns the decisions so far, or NULL if there are none. Caller frees. */
	struct json *(*decisions)(const struct train *train, bool groups);
	/* Returns true if all attempts have run bsp without compression, whatever the recipe says.
	 */
	bool (*is_plain)(const struct train *train);
	void (*release)(void *state);
};

extern const struct planner auto_planner;

/* Until train_plan_open, a zeroed struct may only be released. */
struct train_plan {
	const struct planner *planner; /* set by train_plan_open */
	void *state;
	struct links known;  /* links of all measured hosts, for later attempts */
	struct links wiring; /* for uploads, if the plan has no links; may be rough */

	/* For the current hosts. */
	enum network_source source;
	struct rank_plan rank_plan; /* its world is 0 unless there is a plan */
	struct planning result;	    /* has no record if the plan is restored */
	const char *outlook;	    /* tells a dry run how the plan will be chosen; may be NULL */
	bool is_optional;	    /* the recipe asks for no plan, but is faster with a plan */
	bool pending;		    /* it will be chosen once a command has built its model */
	bool restored;		    /* read from the run directory */
};

#endif
