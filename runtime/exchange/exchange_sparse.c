/*
 * Sparse compressed sums: index-value pairs of the sent coordinates, added exactly in flight. The
 * vectors of a batch are concatenated for one allreduce, whose order of additions is the same for
 * every index.
 */
#include "runtime/exchange/exchange_internal.h"

#include <stdint.h>
#include <string.h>

#include "runtime/coll/coll_cost.h"
#include "runtime/coll/coll_sparse.h"
#include "runtime/device/cpu.h"
#include "runtime/exchange/residual.h"

/* Encodes a vector, and appends its pairs to exchange->pairs. */
static int exchange_sparse_append(struct exchange *exchange, const struct vector *due,
				  struct error *err)
{
	struct sparse_vector *all = &exchange->pairs;
	struct coder *coder = exchange->coder;
	struct compress_pairs pairs;
	size_t length;

	exchange_reserve(exchange, coder_bound(coder, due->offset, due->count));
	length = coder_encode(coder, due->offset, due->x, due->count, exchange->message, err);
	sparse_vector_reserve(all, all->count + coder_chosen(coder, due->offset, due->count));
	pairs = (struct compress_pairs){ .indices = all->indices + all->count,
					 .values = all->values + all->count };
	if (length == 0 ||
	    residual_settle(exchange->residual, coder, exchange->message, length, due->offset,
			    due->count, err) < 0 ||
	    coder_pairs(coder, exchange->message, length, due->offset, due->count, &pairs, err) < 0)
		return -1;
	for (size_t i = 0; i < pairs.count; i++)
		pairs.indices[i] += (uint32_t)all->space;
	all->count += pairs.count;
	all->space += due->count;
	return 0;
}

/* Stores the coordinates of `all` from `start` on in the vector. */
static void exchange_sparse_store(const struct sparse_vector *all, size_t start,
				  const struct vector *sum)
{
	size_t end;

	memset(sum->x, 0, sum->count * sizeof(*sum->x));
	if (sparse_vector_is_dense(all)) {
		cpu_add(sum->x, all->values + start, sum->count);
		return;
	}
	end = sparse_vector_find(all, start + sum->count);
	for (size_t i = sparse_vector_find(all, start); i < end; i++)
		sum->x[all->indices[i] - start] += all->values[i];
}

/* Chooses by the schemes' number of pairs if that is fixed; otherwise the members have to agree on
 * it. All algorithms give the same bits. */
static enum coll_sparse_algorithm algorithm_of(const struct group *group, size_t space,
					       size_t chosen)
{
	const struct coll_cost *cost = coll_cost_of(group);

	if (chosen == space)
		return COLL_SPARSE_AUTO;
	return coll_sparse_cost(cost, group->count, COLL_SPARSE_AUTO, space, (double)chosen)
		.algorithm;
}

/* Sums as many of the transfers as 32-bit indices can address, and sets *done to their number. */
static int exchange_sparse_sum(struct exchange *exchange, const struct transfer *transfers,
			       size_t count, size_t *done, struct error *err)
{
	const struct group *group = transfers->sum.group;
	struct sparse_vector *all = &exchange->pairs;
	size_t chosen = 0, start = 0, end = 0;

	all->space = all->count = 0;
	for (; end < count && (!end || all->space + transfers[end].due.count <= UINT32_MAX);
	     end++) {
		const struct vector *due = &transfers[end].due;

		if (transfers[end].segments)
			continue;
		chosen += coder_chosen(exchange->coder, due->offset, due->count);
		if (exchange_sparse_append(exchange, due, err) < 0)
			return -1;
	}
	*done = end;
	if (all->space == 0)
		return 0;
	if (!exchange->sparse)
		exchange->sparse = coll_sparse_new();
	if (coll_sparse_allreduce(exchange->sparse, exchange->env.net, group,
				  algorithm_of(group, all->space, chosen), all, err) < 0)
		return -1;
	for (size_t i = 0; i < end; i++) {
		if (transfers[i].segments)
			continue;
		exchange_sparse_store(all, start, &transfers[i].sum);
		start += transfers[i].sum.count;
	}
	return 0;
}

int exchange_sparse(struct exchange *exchange, const struct transfer *transfers, size_t count,
		    struct error *err)
{
	for (size_t i = 0, done; i < count; i += done)
		if (exchange_sparse_sum(exchange, transfers + i, count - i, &done, err) < 0)
			return -1;
	return 0;
}
