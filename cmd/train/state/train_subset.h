/* Restricts a run to the hosts in plan.hosts, which may be those of an emulated network. The run
 * directory keeps all hosts, and the `fault` section refers to the ranks of all of them. */
#ifndef DSTRAIN_CMD_TRAIN_STATE_TRAIN_SUBSET_H
#define DSTRAIN_CMD_TRAIN_STATE_TRAIN_SUBSET_H

#include "lib/config/opt.h"
#include "lib/hosts/hosts.h"
#include "runtime/job/fault.h"

struct job_load;
struct members;
struct settings;

/* Zeroed is valid. */
struct train_subset {
	/* Borrowed; set them before train_subset_open. */
	struct job_load *load;
	struct hosts *hosts; /* those that train */
	bool elastic;
	struct members *members; /* of an elastic run, once it has them */

	struct opt_texts names;	  /* of the hosts that train; empty: all */
	struct hosts all;	  /* of a fixed run; `hosts` borrows their strings */
	struct host **selections; /* all entries so far, because connections outlast an attempt */
	size_t selection_count;
};

/* Checks plan.hosts against the hosts, and applies it. `named`: --hosts has given them. Any error
 * is a usage error. */
int train_subset_open(struct train_subset *subset, bool named, struct error *err);
/* Sets plan.hosts in the recipe to the hosts of the ranks in `keeps` [world]; NULL: of all ranks.
 * With a world of 0, all hosts train. */
void train_subset_store(struct train_subset *subset, char *const *hosts, const bool *keeps,
			size_t world);
/* Makes the recipe's plan.hosts take effect in the next attempt. */
void train_subset_apply(struct train_subset *subset);
/* Keeps only `world` ranks, one for each name in `hosts`, without changing the recipe. */
void train_subset_narrow(struct train_subset *subset, const char *const *hosts, size_t world);
/* Returns the faults of the ranks that train. Release them with fault_release. */
struct fault_params train_subset_faults(const struct train_subset *subset);
/* Writes those faults and the hosts to the recipe that the workers receive. */
void train_subset_recipe(const struct train_subset *subset, struct settings *recipe);
void train_subset_release(struct train_subset *subset); /* gives all hosts back to `hosts` */

#endif
