/* The size of batches of gradient buckets. */
#ifndef DSTRAIN_RUNTIME_SYNC_BATCH_H
#define DSTRAIN_RUNTIME_SYNC_BATCH_H

#include <stddef.h>

struct sync_env;

/* The minimum number of floats in a batch, for buckets of at least `bucket` floats; 0: each bucket
 * is sent alone. The same on all ranks. */
size_t batch_floats(const struct sync_env *env, size_t bucket);

#endif
