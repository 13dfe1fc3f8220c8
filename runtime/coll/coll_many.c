/* Allreduce of several vectors at the latency of one. */
#include "runtime/coll/coll.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/slice.h"
#include "runtime/coll/coll_channel.h"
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

int coll_allreduce_many(struct net *net, const struct group *group, enum coll_algorithm algorithm,
			const struct coll_span *spans, size_t count, struct error *err)
{
	size_t n = (size_t)group->count, width = 0;
	float *joined;
	int status = 0;

	if (count < 2 || n == 1 || (algorithm == COLL_AUTO && coll_channel_serves(net, group))) {
		for (size_t i = 0; i < count && status == 0; i++)
			status = coll_allreduce(net, group, algorithm, spans[i].x, spans[i].count,
						err);
		return status;
	}
	if (algorithm == COLL_HIERARCHICAL && group->parts)
		return coll_hierarchical_many(net, group, spans, count, err);
	for (size_t i = 0; i < count; i++)
		width += slice_pieces(spans[i].count, n);
	if (width == 0)
		return 0;
	joined = xmalloc(n * width * sizeof(*joined));
	copy_slices(joined, n, width, spans, count, false);
	status = coll_allreduce(net, group, algorithm, joined, n * width, err);
	if (status == 0)
		copy_slices(joined, n, width, spans, count, true);
	free(joined);
	return status;
}
