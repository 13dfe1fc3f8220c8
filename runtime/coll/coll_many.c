/* Collectives on several vectors at the latency of one. */
#include "runtime/coll/coll.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/slice.h"
#include "runtime/coll/coll_channel.h"
#include "runtime/coll/coll_flow.h"
#include "runtime/coll/coll_hierarchy.h"

/* Copies slice s of every span to or from slice s of the joined vector, which has n * width floats.
 * An element keeps its slice number, and with it its order of summation. */
static void copy_slices(float *joined, size_t n, size_t width, const struct coll_span *spans,
			size_t count, bool back)
{
	for (size_t s = 0; s < n; s++) {
		float *at = joined + s * width;

		for (size_t i = 0; i < count; i++) {
			size_t length, start = slice_start(spans[i].count, n, s, &length);
			float *x = spans[i].x + start;

			if (length)
				memcpy(back ? x : at, back ? at : x, length * sizeof(*x));
			at += length;
		}
		memset(at, 0, (size_t)(joined + (s + 1) * width - at) * sizeof(*at));
	}
}

static int run_one(struct net *net, const struct group *group, enum coll_kind kind,
		   enum coll_algorithm algorithm, struct coll_span span, struct error *err)
{
	if (kind == COLL_REDUCE_SCATTER)
		return coll_reduce_scatter(net, group, span.x, span.count, err);
	if (kind == COLL_ALLGATHER)
		return coll_allgather(net, group, span.x, span.count, err);
	return coll_allreduce(net, group, algorithm, span.x, span.count, err);
}

/* Runs one collective on the joined spans, unless shared memory makes that pointless. */
static int run_joined(struct net *net, const struct group *group, enum coll_kind kind,
		      enum coll_algorithm algorithm, const struct coll_span *spans, size_t count,
		      struct error *err)
{
	size_t n = (size_t)group->count, width = 0;
	struct coll_span joined;
	int status = 0;

	if (count < 2 || n == 1 || (algorithm == COLL_AUTO && coll_channel_serves(net, group))) {
		for (size_t i = 0; i < count && status == 0; i++)
			status = run_one(net, group, kind, algorithm, spans[i], err);
		return status;
	}
	for (size_t i = 0; i < count; i++)
		width += slice_pieces(spans[i].count, n);
	if (width == 0)
		return 0;
	joined = (struct coll_span){ xmalloc(n * width * sizeof(float)), n * width };
	copy_slices(joined.x, n, width, spans, count, false);
	status = run_one(net, group, kind, algorithm, joined, err);
	if (status == 0)
		copy_slices(joined.x, n, width, spans, count, true);
	free(joined.x);
	return status;
}

/* Joins at most COST_WINDOW_MAX bytes at a time, which limits the memory for the copy. */
static int run_many(struct net *net, const struct group *group, enum coll_kind kind,
		    enum coll_algorithm algorithm, const struct coll_span *spans, size_t count,
		    struct error *err)
{
	for (size_t first = 0, end = 0; first < count; first = end) {
		size_t floats = spans[end++].count;

		while (end < count && floats + spans[end].count <= COST_WINDOW_MAX / sizeof(float))
			floats += spans[end++].count;
		if (run_joined(net, group, kind, algorithm, spans + first, end - first, err) < 0)
			return -1;
	}
	return 0;
}

int coll_allreduce_many(struct net *net, const struct group *group, enum coll_algorithm algorithm,
			const struct coll_span *spans, size_t count, struct error *err)
{
	if (algorithm == COLL_HIERARCHICAL && group->parts && count > 1 && group->count > 1)
		return coll_hierarchical_many(net, group, spans, count, err);
	return run_many(net, group, COLL_ALLREDUCE, algorithm, spans, count, err);
}

int coll_reduce_scatter_many(struct net *net, const struct group *group,
			     const struct coll_span *spans, size_t count, struct error *err)
{
	return run_many(net, group, COLL_REDUCE_SCATTER, COLL_AUTO, spans, count, err);
}

int coll_allgather_many(struct net *net, const struct group *group, const struct coll_span *spans,
			size_t count, struct error *err)
{
	return run_many(net, group, COLL_ALLGATHER, COLL_AUTO, spans, count, err);
}
