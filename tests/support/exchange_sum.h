/* The sum of a single vector, with the arguments of exchange_mean. */
#ifndef DSTRAIN_TESTS_SUPPORT_EXCHANGE_SUM_H
#define DSTRAIN_TESTS_SUPPORT_EXCHANGE_SUM_H

#include "runtime/exchange/exchange.h"

static inline int exchange_sum(struct exchange *exchange, const struct group *group, size_t step,
			       size_t offset, float *x, size_t count, struct error *err)
{
	float *block = (float *)((uintptr_t)x - offset * sizeof(*x)); /* only x is read */
	struct buckets bucket = { block, (size_t[]){ offset + count, offset }, 1 };

	return exchange_sum_buckets(exchange, group, step, &bucket, err);
}

#endif
