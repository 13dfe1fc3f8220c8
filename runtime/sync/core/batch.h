/* Chooses how many gradient buckets are sent together. */
#ifndef DSTRAIN_RUNTIME_SYNC_BATCH_H
#define DSTRAIN_RUNTIME_SYNC_BATCH_H

#include <stddef.h>

struct sync_env;

/* Returns the minimum floats per batch for buckets of at least `bucket` floats, or 0 to send
 * each bucket separately. The result is the same on all ranks. */
size_t batch_floats(const struct sync_env *env, size_t bucket);

#endif
