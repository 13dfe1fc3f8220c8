/* References of compressed averages: each group's last result, to which differences are sent. */
#ifndef DSTRAIN_RUNTIME_REFERENCE_H
#define DSTRAIN_RUNTIME_REFERENCE_H

#include <stddef.h>

#include "runtime/sync/core/sync.h"

/* Zeroed is valid: averages are uncompressed. */
struct references {
	size_t groups, count;
	float *x;     /* [groups * count] */
	float *valid; /* [groups] 1: x holds the last result of the group of that number */
};

/* One reference for each of this rank's successive groups; none without lossy compression. */
struct references references_new(const struct sync_env *env, size_t groups);
/* x[count] becomes approximately the mean of its group number `which`: exchange_average. A group's
 * first average is sent completely. */
int reference_average(struct references *references, const struct sync_env *env,
		      const struct group *group, size_t which, size_t step, float *x,
		      struct error *err);
/* As sync_strategy.state: returns the number of arrays. */
size_t references_state(const struct references *references, struct state_array *arrays);
void references_release(struct references *references);

#endif
