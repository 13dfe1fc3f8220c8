/* Collectives along a tree. A member forwards each segment as soon as it has received it. */
#include "runtime/coll/coll_tree.h"

#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/slice.h"
#include "runtime/coll/coll_cost.h"
#include "runtime/coll/coll_flow.h"
#include "runtime/coll/group.h"
#include "runtime/transport/transport.h"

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

int coll_tree(const struct coll_call *call, float *x, size_t count, struct error *err)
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

int coll_tree_broadcast(const struct coll_call *call, int root_index, void *bytes, size_t length,
			struct error *err)
{
	const struct group *group = call->group;
	int fanout =
		coll_cost_fanout(coll_cost_of(group), group->count, length, coll_segment(group));

	return pass_down(call, complete_node(group, root_index, fanout), bytes, length, err);
}
