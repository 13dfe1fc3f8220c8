/* The orchestrator's part of `--auto`. The ranks make the decisions; this passes them the links and
 * the earlier decisions, records the new ones, and carries out those that need a restart. */
#ifndef DSTRAIN_CMD_TRAIN_AUTO_TRAIN_AUTO_H
#define DSTRAIN_CMD_TRAIN_AUTO_TRAIN_AUTO_H

#include "cmd/train/auto/decisions.h"
#include "lib/config/opt.h"
#include "lib/links/links.h"

struct attempt;
struct rank_plan;
struct settings;
struct train;

/* Zeroed is valid. */
struct train_auto {
	struct decisions decisions;
	size_t written;		 /* decisions that have a row in the metrics */
	struct decisions replay; /* of plan.replay */
	uint64_t until;		 /* step at which a replay or a return restarts the workers, or 0 */
	struct links known;	 /* as the ranks last reported them */
	struct links given;	 /* by the user, for the names of the racks */
	struct opt_texts hosts;	 /* of the ranks of the last attempt */
	bool measures;		 /* a host has joined, so only rates from this run's ranks count */
	bool replans;		 /* flags of `resume` ask for a new decision */
	bool plain;		 /* the attempt has one host, and runs bsp without compression */
	bool shrinks;		 /* the attempt is stopping in order to continue on fewer hosts */
	bool shrunk;		 /* the attempt is the first one on those hosts */
	bool stays;		 /* that has failed: no host is left out again */
	bool returned;		 /* the attempt is the first one with hosts that were left out */
	size_t failed_returns;
	bool pinned; /* a flag of `resume` names the hosts, so no others return */
};

/* Reads the decisions and links of a run that is resumed. */
int train_auto_restore(struct train *train, struct error *err);
/* Sets the links of the hosts that train, and the host of each rank, in a zeroed rank plan. Rates
 * may be unknown. The world stays 0 if there is only one host. Any error is a usage error. */
int train_auto_network(const struct train *train, struct rank_plan *out, struct error *err);
/* Call before the first attempt. Leaves out the hosts that are known to slow a new run down. */
void train_auto_begin(struct train *train);
/* Makes the rank plan for an attempt that starts from train->restore. */
int train_auto_prepare(struct train *train, struct error *err);
/* True if this attempt and all earlier ones have been plain bsp on one host. */
bool train_auto_is_idle(const struct train *train);
/* Changes the recipe that the workers of the attempt receive. */
void train_auto_recipe(const struct train *train, struct settings *recipe);
void train_auto_write_rows(struct train *train); /* adds new decisions to the open metrics */
/* Validates, logs and records a CONTROL_DECISION. `steps_before`: as in struct supervise. Returns 1
 * if the ranks must save a checkpoint and stop. */
int train_auto_take(struct train *train, const struct json *message, uint64_t steps_before,
		    struct error *err);
/* Call after each attempt. If a decision requires another one, returns the reason, otherwise NULL.
 */
const char *train_auto_conclude(struct train *train, struct attempt *attempt);
void train_auto_release(struct train_auto *state);

#endif
