/* What tests of exchanges have in common: gradients made up, and what must come of them. */
#ifndef DSTRAIN_TESTS_SUPPORT_EXCHANGE_H
#define DSTRAIN_TESTS_SUPPORT_EXCHANGE_H

#include <math.h>

#include "runtime/exchange/exchange.h"
#include "tests/support/cluster.h"
#include "tests/support/exchange_sum.h"
#include "tests/support/rank_values.h"

/* Of a rank's gradient in a step. */
static inline float element(int rank, size_t step, size_t i)
{
	uint32_t mixed = ((uint32_t)i * 512 + (uint32_t)step * 16 + (uint32_t)rank + 1) *
			 UINT32_C(2654435761);

	return (float)(mixed >> 8) * 0x1p-24f - 0.5f;
}

/* Sums the gradient of a step into x: first from `split` on, then the bucket before it, if any. */
static inline void sum_step(struct exchange *exchange, const struct group *world, size_t step,
			    float *x, size_t count, size_t split)
{
	struct error err;

	for (size_t i = 0; i < count; i++)
		x[i] = element(world->index, step, i);
	cluster_must(exchange_sum(exchange, world, step, split, x + split, count - split, &err),
		     &err);
	if (split > 0)
		cluster_must(exchange_sum(exchange, world, step, 0, x, split, &err), &err);
}

/* Runs sum_step for each step and checks that all ranks get the same bits. Returns the sum of the
 * results, which the caller frees. */
static inline double *sum_steps(struct exchange *exchange, const struct group *world, size_t steps,
				size_t count, size_t split, _Atomic uint64_t *wanted)
{
	double *totals = xcalloc(count, sizeof(*totals));
	float *x = xmalloc(count * sizeof(*x));
	uint64_t digest = DIGEST_START;

	for (size_t step = 0; step < steps; step++) {
		sum_step(exchange, world, step, x, count, split);
		digest = digest_extend(digest, x, count);
		for (size_t i = 0; i < count; i++)
			totals[i] += x[i];
	}
	must_equal(wanted, digest);
	free(x);
	return totals;
}

/* The totals of sum_steps plus all residuals equal the inputs. All ranks have the same totals, so
 * the first one checks them. */
static inline void check_totals(struct net *net, const struct group *world, const double *totals,
				struct exchange *exchange, size_t count, size_t steps)
{
	float *owed = xcalloc(count, sizeof(*owed)), *residual = exchange_residual(exchange);
	struct error err;

	if (residual)
		memcpy(owed, residual, count * sizeof(*owed));
	cluster_must(coll_allreduce(net, world, COLL_TREE, owed, count, &err), &err);
	for (size_t i = 0; i < count && world->index == 0; i++) {
		double given = 0;

		for (int r = 0; r < world->count; r++)
			for (size_t step = 0; step < steps; step++)
				given += (double)element(r, step, i);
		assert(fabs(totals[i] + (double)owed[i] - given) < 1e-3);
	}
	free(owed);
}

#endif
