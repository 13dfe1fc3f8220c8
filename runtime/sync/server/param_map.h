/* Assigns parameter shards to ranks as adjacent ranges of the block, in rank order. */
#ifndef DSTRAIN_RUNTIME_SYNC_SERVER_PARAM_MAP_H
#define DSTRAIN_RUNTIME_SYNC_SERVER_PARAM_MAP_H

#include <stddef.h>

#include "lib/config/opt.h"

struct error;
struct sync_env;

/* Assigns shards to the given ranks, or to all ranks if the list is empty. Sizes are
 * proportional to the ranks' outgoing rates, or equal if a rate is unknown. The result is the
 * same on all ranks.
 * Rank r holds the parameters from bounds[r] to bounds[r + 1]. Caller frees. */
size_t *param_map_bounds(const struct opt_counts *ranks, const struct sync_env *env,
			 struct error *err);

#endif
