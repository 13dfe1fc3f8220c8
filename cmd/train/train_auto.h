/* The orchestrator's part of `--auto`. The ranks make the decisions; this passes them the links and
 * the earlier decisions, and records the new ones. */
#ifndef DSTRAIN_CMD_TRAIN_TRAIN_AUTO_H
#define DSTRAIN_CMD_TRAIN_TRAIN_AUTO_H

#include "cmd/train/decisions.h"
#include "lib/links/links.h"

struct settings;
struct train;

/* Zeroed is valid. */
struct train_auto {
	struct decisions decisions;
	struct links known; /* as the ranks last reported them */
	bool replans;	    /* flags of `resume` ask for a new decision */
	bool plain;	    /* the attempt has one host, and runs bsp without compression */
};

/* Reads the decisions and links of a run that is resumed. */
int train_auto_restore(struct train *train, struct error *err);
/* Sets the links and the host of each rank in the rank plan. Any error is a usage error. */
int train_auto_links(struct train *train, struct error *err);
/* Completes the rank plan for an attempt that starts from train->restore. */
int train_auto_prepare(struct train *train, struct error *err);
/* Changes the recipe that the workers of the attempt receive. */
void train_auto_recipe(const struct train *train, struct settings *recipe);
/* Validates, logs and records a CONTROL_DECISION. `steps_before`: as in struct supervise. */
int train_auto_take(struct train *train, const struct json *message, uint64_t steps_before,
		    struct error *err);
void train_auto_release(struct train_auto *state);

#endif
