/* References for compressed averages. Ranks send differences from their group's last result. */
#ifndef DSTRAIN_RUNTIME_REFERENCE_H
#define DSTRAIN_RUNTIME_REFERENCE_H

#include <stddef.h>

#include "runtime/sync/core/strategy.h"

/* A zeroed struct is valid and means uncompressed averages. */
struct references {
	size_t groups, count;
	float *x;     /* [groups * count] */
	float *valid; /* [groups] 1: x holds that group's last result */
};

/* Allocates one reference per group that this rank joins, or none without lossy compression. `sync`
 * frees them. */
struct references references_new(const struct sync_env *env, size_t groups);
/* Approximately averages x[count] over group number `which`, using exchange_average. A group's
 * first average is uncompressed. */
int reference_average(struct references *references, const struct sync_env *env,
		      const struct group *group, size_t which, size_t step, float *x,
		      struct error *err);
size_t references_list(void *references, struct state_array *arrays); /* for SYNC_LIST */

#endif
