/* Divides a batch among ranks by their speeds. Pure. */
#ifndef DSTRAIN_LIB_PLAN_SHARES_H
#define DSTRAIN_LIB_PLAN_SHARES_H

#include <stddef.h>

/* Divides `batch` samples into samples[world] in proportion to speed[world]. Each rank gets
 * between 1 and `most` samples. */
void shares_allot(const float *speed, size_t world, size_t batch, size_t most, float *samples);

#endif
