/* Describes the data of all hosts to a rank that holds only its own host's rows (data.where:
 * hosts). */
#ifndef DSTRAIN_RUNTIME_DATA_CORE_POOLED_H
#define DSTRAIN_RUNTIME_DATA_CORE_POOLED_H

#include <stddef.h>
#include <stdint.h>

#include "lib/base/slice.h"
#include "runtime/data/core/majority.h"

struct json;

/* The place of this host's columns in the joined table, if the hosts hold different columns. */
struct pooled_columns {
	const struct json *schema; /* of the joined table; borrowed */
	uint32_t *inputs;	   /* ascending: the model's input for each local feature */
	const uint32_t *order[2];  /* borrowed; see struct table_join */
	size_t holder;		   /* the rank that has the labels */
};

struct pooled {
	size_t samples;		       /* training samples of an epoch; fixed when the run starts */
	size_t test_samples;	       /* on all hosts */
	size_t *sizes;		       /* [world] training samples of each rank */
	size_t host_first, host_ranks; /* the ranks of this host */
	size_t test_here;	       /* test samples on this host */
	size_t test_ranks;	       /* ranks of this host that share them; at least 1 */
	size_t *class_counts;	       /* [classes] training samples; NULL: regression */
	struct majority majority;
	double mean_loss, label_variance; /* as in struct backend */
	struct pooled_columns columns;
};

/* Returns the start of a rank's slice of its host's test samples, and sets *count. */
static inline size_t pooled_test_slice(const struct pooled *pooled, size_t rank, size_t *count)
{
	size_t index = rank - pooled->host_first;

	*count = 0;
	return index < pooled->test_ranks
		       ? slice_start(pooled->test_here, pooled->test_ranks, index, count)
		       : 0;
}

#endif
