/* Computes the bytes that a rank sends in a collective on floats, without running it. */
#include "runtime/coll/coll_volume.h"

#include "lib/base/slice.h"
#include "lib/plan/spanning_tree.h"
#include "runtime/coll/coll_channel.h"
#include "runtime/coll/coll_cost.h"
#include "runtime/coll/coll_hierarchy.h"
#include "runtime/coll/coll_shared.h"

static uint64_t bytes_of(size_t count)
{
	return (uint64_t)count * sizeof(float);
}

/* The slice of the member `distance` places after this one. */
static uint64_t slice_bytes(const struct group *group, size_t count, int distance)
{
	size_t length, n = (size_t)group->count;

	slice_start(count, n, (size_t)(group->index + distance) % n, &length);
	return bytes_of(length);
}

static uint64_t to_others(const struct group *group, uint64_t bytes)
{
	return (uint64_t)(group->count - 1) * bytes;
}

/* Each step sends one half, and keeps the other one for the next step; then they are sent back. */
static uint64_t halving_doubling(const struct group *group, size_t count)
{
	int power = cost_doubling_members(group->count), folded = group->count - power;
	size_t held = count, sent = 0;

	if (group->index >= power)
		return bytes_of(count);
	if (group->index < folded)
		sent = count;
	for (int distance = power / 2; distance > 0; distance /= 2) {
		size_t whole = held;

		slice_start(whole, 2, (group->index & distance) != 0, &held);
		sent += whole; /* sent now, and on the way back */
	}
	return bytes_of(sent);
}

/* To the parent, and back to each child. */
static uint64_t tree(const struct group *group, size_t count)
{
	int bit = 1, times = group->index != 0;

	for (; bit < group->count && !(group->index & bit); bit *= 2)
		times += group->index + bit < group->count;
	return (uint64_t)times * bytes_of(count);
}

uint64_t coll_allreduce_volume(const struct net *net, const struct group *group,
			       enum coll_algorithm algorithm, size_t count)
{
	const struct coll_cost *cost = coll_cost_of(group);

	if (group->count == 1 || count == 0)
		return 0;
	if (algorithm == COLL_HIERARCHICAL && group->parts)
		return coll_hierarchical_volume(net, group, count);
	if (algorithm == COLL_SPANNING_TREE && !group->parents)
		algorithm = COLL_AUTO;
	if (algorithm == COLL_AUTO && coll_channel_serves(net, group))
		algorithm = coll_shared_is_flat(count) ? COLL_FLAT : COLL_DIRECT;
	if (algorithm == COLL_AUTO)
		algorithm = coll_cost_best(cost, group->count, bytes_of(count));
	switch (algorithm) {
	case COLL_HALVING_DOUBLING: return halving_doubling(group, count);
	case COLL_TREE: return tree(group, count);
	case COLL_SPANNING_TREE:
		return bytes_of(count) * spanning_tree_degree(group->parents, group->count,
							      group->ranks[group->index]);
	case COLL_FLAT: return to_others(group, bytes_of(count));
	case COLL_DIRECT:
		return coll_reduce_scatter_volume(group, count) +
		       to_others(group, slice_bytes(group, count, 0));
	default: /* a ring, whose allgather sends all slices except the next rank's */
		return coll_reduce_scatter_volume(group, count) + bytes_of(count) -
		       slice_bytes(group, count, 1);
	}
}

uint64_t coll_reduce_scatter_volume(const struct group *group, size_t count)
{
	return bytes_of(count) - slice_bytes(group, count, 0);
}

uint64_t coll_allgather_volume(const struct net *net, const struct group *group, size_t count)
{
	if (coll_channel_serves(net, group) || coll_goes_direct(group, bytes_of(count)))
		return to_others(group, slice_bytes(group, count, 0));
	return bytes_of(count) - slice_bytes(group, count, 1);
}
