/* A batch of adjacent gradient buckets, which are exchanged together. */
#ifndef DSTRAIN_RUNTIME_EXCHANGE_BUCKETS_H
#define DSTRAIN_RUNTIME_EXCHANGE_BUCKETS_H

#include <stddef.h>

/* Bucket i is block[bounds[i + 1] .. bounds[i]): the backward pass starts at the block's end. */
struct buckets {
	float *block;
	const size_t *bounds; /* [count + 1], descending */
	size_t count;
};

/* The batch is block[buckets_start() .. buckets_end()). */
static inline size_t buckets_start(const struct buckets *buckets)
{
	return buckets->bounds[buckets->count];
}

static inline size_t buckets_end(const struct buckets *buckets)
{
	return buckets->bounds[0];
}

#endif
