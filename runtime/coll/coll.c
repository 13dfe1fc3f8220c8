/* Collectives: choice of the algorithm, and the algorithms that send along rings and trees.
 * All members get the same bits, since every element is added in an order fixed by the group. */
#include "runtime/coll/coll.h"

#include <assert.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/slice.h"
#include "lib/system/digest.h"
#include "runtime/coll/coll_channel.h"
#include "runtime/coll/coll_cost.h"
#include "runtime/coll/coll_direct.h"
#include "runtime/coll/coll_flow.h"
#include "runtime/coll/coll_hierarchy.h"
#include "runtime/coll/coll_shared.h"
#include "runtime/coll/coll_spanning.h"
#include "runtime/coll/group.h"
#include "runtime/transport/transport.h"

const char *const coll_algorithm_names[] = { "auto",	     "ring",	      "halving_doubling",
					     "tree",	     "direct",	      "flat",
					     "hierarchical", "spanning_tree", NULL };

enum {
	BARRIER_LATENCIES = 4
}; /* latencies that a slice must take to be worth a barrier before it */

/* Dissemination barrier: after round k each rank knows, directly or indirectly, that 2^(k+1) - 1
 * others have arrived. */
int coll_barrier(struct net *net, const struct group *group, struct error *err)
{
	struct coll_call call = { .net = net, .group = group, .kind = COLL_BARRIER };

	if (group->count > 1 && coll_channel_serves(net, group))
		return coll_shared_barrier(net, group, err);
	if (coll_is_far(group)) /* one latency instead of log2(n) */
		return coll_flat(&call, &(float){ 0 }, 0, err);
	for (int distance = 1; distance < group->count; distance *= 2)
		if (coll_shift(&call, distance, NULL, NULL, 0, err) < 0)
			return -1;
	return 0;
}

/* True if bandwidth dominates, not latency. The same on all members. */
static bool is_long(const struct group *group, size_t count)
{
	const struct coll_cost *cost = coll_cost_of(group);
	double slice = (double)(count * sizeof(float)) / group->count;

	return slice * cost->beta_s >= BARRIER_LATENCIES * cost->alpha_s;
}

/*
 * A barrier before a long transfer in a group whose members continue in other groups. An early rank
 * would send to one that still receives from another, and take half of that rank's link from the
 * transfer that it waits for; late ranks then delay others, and so on from step to step.
 */
static int barrier_if_long(struct net *net, const struct group *group, size_t count,
			   struct error *err)
{
	return is_long(group, count) ? coll_barrier(net, group, err) : 0;
}

/* Steps `from` to `to` of a ring allreduce: n - 1 of the reduce-scatter, then n - 1 of the
 * allgather. */
static int ring_steps(const struct coll_call *call, float *x, size_t count, int from, int to,
		      struct error *err)
{
	const struct group *group = call->group;
	struct coll_flow flow = { .to = group_neighbour(group, 1),
				  .from = group_neighbour(group, -1),
				  .x = x,
				  .count = count,
				  .slices = group->count,
				  .first = group->index - 1 - from,
				  .steps = to - from,
				  .adds = group->count - 1 - from };

	return coll_flow_run(call, &flow, err);
}

static int coll_ring(const struct coll_call *call, float *x, size_t count, struct error *err)
{
	return ring_steps(call, x, count, 0, 2 * (call->group->count - 1), err);
}

/* Recursive halving and doubling among the partners at `distance`, `distance` / 2, ..., 1: a
 * reduce-scatter that exchanges halves, then an allgather in reverse. */
static int halve_and_double(const struct coll_call *call, int distance, float *x, size_t count,
			    struct error *err)
{
	const struct group *group = call->group;
	int half = (group->index & distance) != 0, first = group->index & ~distance;
	const int both[] = { group->ranks[first], group->ranks[first | distance] };
	struct group pair = {
		.ranks = both, .count = 2, .index = half, .id = group->id, .cost = group->cost
	};
	struct coll_flow flow = {
		.x = x, .count = count, .slices = 2, .first = 1 - half, .steps = 1, .adds = 1
	};
	size_t length, start;

	if (distance == 0)
		return 0;
	start = slice_start(count, 2, half, &length);
	flow.to = flow.from = both[1 - half];
	if (barrier_if_long(call->net, &pair, count, err) < 0 ||
	    coll_flow_run(call, &flow, err) < 0 ||
	    halve_and_double(call, distance / 2, x + start, length, err) < 0)
		return -1;
	flow.first = half;
	flow.adds = 0;
	if (barrier_if_long(call->net, &pair, count, err) < 0)
		return -1;
	return coll_flow_run(call, &flow, err);
}

/* Ranks beyond the largest power of two send their vector to a partner and receive the sum. */
static int halving_doubling(const struct coll_call *call, float *x, size_t count, struct error *err)
{
	const struct group *group = call->group;
	int power = cost_doubling_members(group->count), folded = group->count - power,
	    partner = COLL_NOBODY;

	if (group->index >= power) {
		partner = group->ranks[group->index - power];
		if (coll_flow_pass(call, partner, COLL_NOBODY, 0, x, count, err) < 0)
			return -1;
		return coll_flow_pass(call, COLL_NOBODY, partner, 0, x, count, err);
	}
	if (group->index < folded)
		partner = group->ranks[group->index + power];
	if (coll_flow_pass(call, COLL_NOBODY, partner, 1, x, count, err) < 0 ||
	    halve_and_double(call, power / 2, x, count, err) < 0)
		return -1;
	return coll_flow_pass(call, partner, COLL_NOBODY, 0, x, count, err);
}

/* A member's neighbours in a tree, as ranks. */
struct node {
	int parent;    /* COLL_NOBODY at the root */
	int *children; /* [count], owned */
	int count;
};

/* Counted from the root, the parent's position is the child's without its lowest set bit. */
static struct node binomial_node(const struct group *group)
{
	int position = group->index, bit = 1;
	struct node node = { .children = xcalloc((size_t)group->count, sizeof(int)) };

	while (bit < group->count && !(position & bit))
		bit *= 2;
	node.parent = position ? group_neighbour(group, -bit) : COLL_NOBODY;
	for (bit /= 2; bit > 0; bit /= 2)
		if (position + bit < group->count)
			node.children[node.count++] = group_neighbour(group, bit);
	return node;
}

/* A complete tree: a chain for a fan-out of 1, a star for n - 1. */
static struct node complete_node(const struct group *group, int root, int fanout)
{
	int n = group->count, position = (group->index - root + n) % n;
	struct node node = { .children = xcalloc((size_t)fanout, sizeof(int)) };

	node.parent = position ? group->ranks[(root + (position - 1) / fanout) % n] : COLL_NOBODY;
	for (int child = position * fanout + 1; child < n && node.count < fanout; child++)
		node.children[node.count++] = group->ranks[(root + child) % n];
	return node;
}

/* Passes the bytes from the root to all members, and releases the node. */
static int pass_down(const struct coll_call *call, struct node node, unsigned char *bytes,
		     size_t length, struct error *err)
{
	size_t segment = coll_segment(call->group), segments = slice_pieces(length, segment);
	size_t depth = coll_depth(call->group, segment, segments), start, part;
	size_t streams = coll_streams(call->group, length, 1);
	struct coll_lane lanes[] = { coll_lane_new(depth),
				     coll_lane_new(depth * (size_t)node.count) };
	struct coll_lane *in = &lanes[0], *out = &lanes[1];
	int status = 0;

	for (size_t k = 0; k < segments && status == 0; k++) {
		while (node.parent != COLL_NOBODY && in->posted < segments &&
		       in->posted < k + depth) {
			uint64_t tag = coll_segment_tag(call, node.parent, in->posted, streams);

			start = slice_start(length, segments, in->posted, &part);
			net_post_recv(call->net, node.parent, tag, bytes + start, part,
				      coll_lane_next(in));
		}
		status = coll_lane_wait(call->net, in, 1, err);
		if (status == 0 && k >= depth)
			status = coll_lane_wait(call->net, out, (size_t)node.count, err);
		start = slice_start(length, segments, k, &part);
		for (int i = 0; i < node.count && status == 0; i++)
			net_post_send(call->net, node.children[i],
				      coll_segment_tag(call, node.children[i], k, streams),
				      bytes + start, part, coll_lane_next(out));
	}
	free(node.children);
	return coll_lanes_end(call->net, lanes, ARRAY_SIZE(lanes), status, err);
}

/* COLL_TREE: sums along a binomial tree up to member 0, and passes the result down again. */
static int coll_tree(const struct coll_call *call, float *x, size_t count, struct error *err)
{
	struct node node = binomial_node(call->group);
	int status = 0;

	for (int i = node.count - 1; i >= 0 && status == 0; i--)
		status = coll_flow_pass(call, COLL_NOBODY, node.children[i], 1, x, count, err);
	if (status == 0)
		status = coll_flow_pass(call, node.parent, COLL_NOBODY, 0, x, count, err);
	if (status == 0)
		return pass_down(call, node, (unsigned char *)x, count * sizeof(*x), err);
	free(node.children);
	return -1;
}

int coll_allreduce(struct net *net, const struct group *group, enum coll_algorithm algorithm,
		   float *x, size_t count, struct error *err)
{
	static int (*const run[])(const struct coll_call *, float *, size_t, struct error *) = {
		[COLL_RING] = coll_ring,
		[COLL_HALVING_DOUBLING] = halving_doubling,
		[COLL_TREE] = coll_tree,
		[COLL_DIRECT] = coll_direct,
		[COLL_FLAT] = coll_flat,
		[COLL_HIERARCHICAL] = coll_hierarchical,
		[COLL_SPANNING_TREE] = coll_spanning,
	};
	const struct coll_cost *cost = coll_cost_of(group);
	struct coll_call call = { .net = net, .group = group, .kind = COLL_ALLREDUCE };

	if (group->count == 1 || count == 0)
		return 0;
	if (algorithm == COLL_HIERARCHICAL && !group->parts)
		algorithm = COLL_RING;
	if (algorithm == COLL_SPANNING_TREE && !group->parents)
		algorithm = COLL_AUTO;
	if (algorithm == COLL_AUTO && coll_channel_serves(net, group))
		return coll_shared_phases(net, group, COLL_SCATTERS | COLL_GATHERS, x, count, err);
	if (algorithm == COLL_AUTO)
		algorithm = coll_cost_best(cost, group->count, count * sizeof(*x));
	if (group->count < net_world(net) && barrier_if_long(net, group, count, err) < 0)
		return -1;
	return run[algorithm](&call, x, count, err);
}

/* Runs the first or the second half of an allreduce. */
static int run_phase(struct net *net, const struct group *group, int phase, float *x, size_t count,
		     struct error *err)
{
	bool gathers = phase == COLL_GATHERS;
	struct coll_call call = { net, group, gathers ? COLL_ALLGATHER : COLL_REDUCE_SCATTER };
	int steps = group->count - 1, first = gathers ? steps : 0;

	if (group->count == 1 || count == 0)
		return 0;
	if (coll_channel_serves(net, group))
		return coll_shared_phases(net, group, phase, x, count, err);
	if (group->count < net_world(net) && barrier_if_long(net, group, count, err) < 0)
		return -1;
	if (coll_goes_direct(group, count * sizeof(*x)))
		return coll_direct_phases(&call, phase, x, count, err);
	return ring_steps(&call, x, count, first, first + steps, err);
}

int coll_reduce_scatter(struct net *net, const struct group *group, float *x, size_t count,
			struct error *err)
{
	return run_phase(net, group, COLL_SCATTERS, x, count, err);
}

int coll_allgather(struct net *net, const struct group *group, float *x, size_t count,
		   struct error *err)
{
	return run_phase(net, group, COLL_GATHERS, x, count, err);
}

int coll_broadcast(struct net *net, const struct group *group, int root_index, void *bytes,
		   size_t length, struct error *err)
{
	struct coll_call call = { .net = net, .group = group, .kind = COLL_BROADCAST };
	int fanout;

	if (group->count == 1 || length == 0)
		return 0;
	if (coll_channel_serves(net, group))
		return coll_shared_broadcast(net, group, root_index, bytes, length, err);
	fanout = coll_cost_fanout(coll_cost_of(group), group->count, length, coll_segment(group));
	return pass_down(&call, complete_node(group, root_index, fanout), bytes, length, err);
}

int coll_broadcast_buf(struct net *net, const struct group *group, int root_index,
		       struct buf *bytes, struct error *err)
{
	uint64_t length = bytes->length;

	if (coll_broadcast(net, group, root_index, &length, sizeof(length), err) < 0)
		return -1;
	if (group->index != root_index) {
		buf_release(bytes);
		buf_reserve(bytes, length);
		bytes->length = length;
	}
	return length ? coll_broadcast(net, group, root_index, bytes->data, length, err) : 0;
}

int coll_equal(struct net *net, const struct group *group, const void *bytes, size_t length,
	       bool *equal, struct error *err)
{
	enum { FLOATS = 8 }; /* hold half of a digest */
	size_t members = (size_t)group->count;
	SCOPED_FREE float *all = xcalloc(members * FLOATS, sizeof(*all));
	char hex[DIGEST_HEX];

	digest_bytes(hex, bytes, length);
	memcpy(all + group->index * FLOATS, hex, FLOATS * sizeof(*all));
	if (coll_allgather(net, group, all, members * FLOATS, err) < 0)
		return -1;
	*equal = memcmp(all, all + FLOATS, (members - 1) * FLOATS * sizeof(*all)) == 0;
	return 0;
}

int coll_convert(struct net *net, const struct group *group, enum placement_kind from,
		 enum placement_kind to, float *x, size_t count, struct error *err)
{
	assert(from != to && from != PLACEMENT_BROADCAST && to != PLACEMENT_PARTIAL);
	if (from == PLACEMENT_SPLIT)
		return coll_allgather(net, group, x, count, err);
	if (to == PLACEMENT_SPLIT)
		return coll_reduce_scatter(net, group, x, count, err);
	return coll_allreduce(net, group, COLL_AUTO, x, count, err);
}
