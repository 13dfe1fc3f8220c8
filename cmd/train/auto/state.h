/* The orchestrator's state of a run with `--auto`. */
#ifndef DSTRAIN_CMD_TRAIN_AUTO_STATE_H
#define DSTRAIN_CMD_TRAIN_AUTO_STATE_H

#include "cmd/train/auto/decisions.h"
#include "cmd/train/state/train.h"

/* Zeroed is valid. */
struct train_auto {
	struct decisions decisions;
	size_t written;		 /* decisions that have a row in the metrics */
	struct decisions replay; /* of plan.replay */
	uint64_t until;		 /* step at which a replay or a return restarts the workers, or 0 */
	struct links known;	 /* as the ranks last reported them */
	struct links given;	 /* by the user, for the names of the racks */
	struct opt_texts hosts;	 /* of the ranks of the last attempt */
	double cached_s;	 /* age of the links, if positive: they come from the cache */
	double launched;	 /* clock_now at the start of the attempt */
	double restart_s; /* from then to the first step, in the attempt that left hosts out */
	bool measures;	  /* a host has joined, so only rates from this run's ranks count */
	bool replans;	  /* flags of `resume` ask for a new decision */
	bool plain;	  /* the attempt has one host, and runs bsp without compression */
	bool shrinks;	  /* the attempt is stopping in order to continue on fewer hosts */
	bool shrunk;	  /* the attempt is the first one on those hosts */
	bool stays;	  /* that has failed: no host is left out again */
	bool returned;	  /* the attempt is the first one with hosts that were left out */
	size_t failed_returns;
	bool pinned; /* a flag of `resume` names the hosts, so no others return */
};

static inline struct train_auto *train_auto_of(const struct train *train)
{
	return train->plan.state;
}

int auto_write_plan(const struct train *train, struct error *err);
/* Adds the new decisions to the open metrics. */
void auto_write_rows(struct train *train);
/* Adds a decision for the hosts that train. */
struct decision *auto_add_decision(struct train *train, const struct choice *choice);
/* Leaves out the hosts that are known to slow a new run down. */
void auto_begin(struct train *train);
/* Validates, logs and records a CONTROL_DECISION. Returns 1 if the ranks must save a checkpoint and
 * stop. */
int auto_take_decision(void *arg, const struct json *message, struct error *err);

#endif
