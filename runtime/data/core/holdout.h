/* Samples held out of the training data for evaluation, where there is no test part. */
#ifndef DSTRAIN_RUNTIME_DATA_CORE_HOLDOUT_H
#define DSTRAIN_RUNTIME_DATA_CORE_HOLDOUT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/config/opt.h"
#include "runtime/data/core/data.h"

/* Option row for a format whose params struct has a double as `field`. */
/* clang-format off */
#define HOLDOUT_OPTION(params, field) \
	{ "test_share", OPT_REAL, offsetof(struct params, field), "0", \
	  "fraction of the training samples to hold out at random for evaluation, if there is no test file", \
	  .min = 0, .max = 0.9 }
/* clang-format on */

size_t holdout_count(size_t count, double share); /* number of samples that are held out */

/*
 * [count] true: held out; caller frees. A random choice that depends on the seed, the count and the
 * share alone. `labels` (NULL: none) are class numbers below `classes`: each class keeps at least
 * one of its samples for training.
 */
bool *holdout_choose(size_t count, double share, uint64_t seed, const float *labels,
		     size_t classes);

/* The same for samples in groups, numbered below `count`, none of which is split. At least one
 * group is held out, and one is not. */
bool *holdout_choose_groups(size_t count, double share, uint64_t seed, const uint32_t *groups);

/* Keeps the samples of one part in a dataset that has all training samples. */
void holdout_keep(struct dataset *dataset, const bool *held, enum data_part part);
/* The same with a choice that heeds no labels. */
void holdout_take(struct dataset *dataset, double share, uint64_t seed, enum data_part part);

#endif
