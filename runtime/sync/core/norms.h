/* Inner products and distances of float vectors, accumulated in double precision. */
#ifndef DSTRAIN_RUNTIME_SYNC_CORE_NORMS_H
#define DSTRAIN_RUNTIME_SYNC_CORE_NORMS_H

#include <stddef.h>

double norms_dot(const float *a, const float *b, size_t count);
double norms_squared_distance(const float *a, const float *b, size_t count);
double norms_ratio(const float *a, const float *b, size_t count); /* |a| / |b| */

#endif
