/* Applies the rules of lib/plan/coll_rules.h to a group, and sizes its pipelines. */
#include "runtime/coll/coll_cost.h"

#include <math.h>
#include <stdint.h>

#include "lib/base/numbers.h"
#include "lib/base/slice.h"

const struct coll_cost *coll_cost_of(const struct group *group)
{
	return group->cost ? group->cost : &coll_cost_default;
}

bool coll_is_far(const struct group *group)
{
	return !coll_cost_of(group)->one_host && coll_cost_of(group)->alpha_s >= COST_FAR_S;
}

bool coll_goes_direct(const struct group *group, size_t bytes)
{
	return coll_is_far(group) &&
	       coll_cost_best(coll_cost_of(group), group->count, bytes) != COLL_RING;
}

size_t coll_segment(const struct group *group)
{
	return coll_cost_segment(coll_cost_of(group));
}

size_t coll_depth(const struct group *group, size_t bytes, size_t all)
{
	size_t depth = slice_pieces(coll_cost_window(coll_cost_of(group)), bytes ? bytes : 1);
	size_t least = bytes <= COST_SEGMENT_MAX ? 4 : 2;

	return numbers_min(depth < least ? least : numbers_min(depth, COST_DEPTH_MAX), all);
}

size_t coll_streams(const struct group *group, size_t bytes, int peers)
{
	const struct coll_cost *cost = coll_cost_of(group);
	double unacknowledged = fmin((double)bytes, (double)coll_cost_window(cost) / peers);

	if (cost->stream_bytes == 0)
		return SIZE_MAX;
	return (size_t)fmax(ceil(unacknowledged / cost->stream_bytes), 1);
}

/* Queues often hold 50 ms of traffic, which at 10 Mbit/s is less than the initial windows of five
 * connections. The limit still lets a single connection fill the link. */
size_t coll_incast_limit(double alpha_s, double bytes_per_s, int n)
{
	const double queue_s = 0.02, slow_bytes_per_s = 20e6, least = 4000;

	if (n < 4 || bytes_per_s > slow_bytes_per_s)
		return 0;
	return (size_t)fmax(bytes_per_s * fmax(queue_s / (n - 1), 4 * alpha_s), least);
}
