/* Random train/test split, for data without a test file. */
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
 * Returns a mask [count] of the held-out samples; caller frees. The random draw depends only on the
 * seed, count and share. `labels`, which may be NULL, are class indices below `classes`: each class
 * keeps at least one training sample.
 */
bool *holdout_choose(size_t count, double share, uint64_t seed, const float *labels,
		     size_t classes);

/* Like holdout_choose, but never splits a group. Group IDs are below `count`. Each split gets at
 * least one group. */
bool *holdout_choose_groups(size_t count, double share, uint64_t seed, const uint32_t *groups);

/* Reduces a dense dataset that holds all samples to one split, drawn without regard to labels. */
void holdout_take(struct dataset *dataset, double share, uint64_t seed, enum data_part part);

#endif
