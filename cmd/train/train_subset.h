/* Restricts a run to the hosts in plan.hosts, which may be those of an emulated network. The run
 * directory keeps all hosts, and the `fault` section refers to the ranks of all of them. */
#ifndef DSTRAIN_CMD_TRAIN_TRAIN_SUBSET_H
#define DSTRAIN_CMD_TRAIN_TRAIN_SUBSET_H

#include "lib/config/opt.h"
#include "lib/hosts/hosts.h"
#include "runtime/job/fault.h"

struct settings;
struct train;

/* Zeroed is valid. */
struct train_subset {
	struct opt_texts names; /* of the hosts that train; empty: all */
	struct hosts all;	/* of a fixed run; train->hosts borrows their strings */
};

/* Checks plan.hosts against train->hosts, and applies it. Any error is a usage error. */
int train_subset_open(struct train *train, struct error *err);
/* Sets plan.hosts in the recipe to the hosts of the ranks in `keeps` [world]; NULL: of all ranks.
 * With a world of 0, all hosts train. */
void train_subset_store(struct train *train, char *const *hosts, const bool *keeps, size_t world);
/* Makes the recipe's plan.hosts take effect in the next attempt. */
void train_subset_apply(struct train *train);
/* Keeps only `world` ranks, one for each name in `hosts`, without changing the recipe. */
void train_subset_narrow(struct train *train, const char *const *hosts, size_t world);
/* Returns the faults of the ranks that train. Release them with fault_release. */
struct fault_params train_subset_faults(const struct train *train);
/* Writes those faults and the hosts to the recipe that the workers receive. */
void train_subset_recipe(const struct train *train, struct settings *recipe);
void train_subset_release(struct train *train); /* also releases the hosts of a fixed run */

#endif
