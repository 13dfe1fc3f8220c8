/* Collectives on bytes, with an individual length for each member. */
#include "runtime/coll/coll.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "runtime/coll/coll_cost.h"
#include "runtime/coll/coll_flow.h"
#include "runtime/transport/transport.h"

enum { LENGTH = sizeof(uint64_t) };

/* Exchanges lengths with each member: direct small messages in one round. */
static int exchange_lengths(struct net *net, const struct group *group, size_t mine, size_t *theirs,
			    struct error *err)
{
	struct coll_call call = { .group = group, .kind = COLL_LENGTHS };
	SCOPED_FREE unsigned char *received = xcalloc((size_t)group->count, LENGTH);
	SCOPED_FREE struct net_request *requests =
		xcalloc(2 * (size_t)group->count, sizeof(*requests));
	SCOPED_BUF struct buf sent = { 0 };
	size_t posted = 0;
	struct wire wire;

	wire_put_u64(&sent, mine);
	for (int i = 0; i < group->count; i++)
		if (i != group->index)
			net_post_recv(net, group->ranks[i], coll_tag(&call),
				      received + (size_t)i * LENGTH, LENGTH, &requests[posted++]);
	for (int i = 0; i < group->count; i++)
		if (i != group->index)
			net_post_send(net, group->ranks[i], coll_tag(&call), sent.data, LENGTH,
				      &requests[posted++]);
	if (coll_wait(net, requests, posted, err) < 0)
		return -1;
	wire = wire_reader(received, (size_t)group->count * LENGTH);
	for (int i = 0; i < group->count; i++)
		theirs[i] = (size_t)wire_get_u64(&wire);
	theirs[group->index] = mine;
	return 0;
}

/* Places the blocks one after the other, and allocates memory for all; NULL and err if that is too
 * much. */
static unsigned char *coll_bytes_lay_out(const struct group *group, size_t *starts,
					 const size_t *lengths, struct error *err)
{
	size_t total = 0;

	for (int i = 0; i < group->count; i++) {
		starts[i] = total;
		total += lengths[i];
		if (lengths[i] > SIZE_MAX / 2 || total > SIZE_MAX / 2) {
			error_peer(err, "rank %d sent an invalid message length (protocol error)",
				   group->ranks[i]);
			return NULL;
		}
	}
	return xmalloc(total);
}

/* A block goes directly to every member, without waiting for the lengths, or else round a ring. */
static bool is_direct(const struct group *group, size_t length)
{
	return length <= COST_WINDOW_MAX && coll_goes_direct(group, (size_t)group->count * length);
}

enum { RECEIVES, SENDS, LANES };

/* Receives the blocks in the order of the ring, and forwards those that travel round it. */
static int gather_blocks(const struct coll_call *call, unsigned char *all, const size_t *starts,
			 const size_t *lengths, struct coll_lane *lanes, struct error *err)
{
	const struct group *group = call->group;
	int n = group->count;

	for (int hop = 1; hop < n; hop++) {
		int block = (group->index - hop + n) % n;
		int from = group_neighbour(group, is_direct(group, lengths[block]) ? -hop : -1);

		net_post_recv(call->net, from, coll_tag(call), all + starts[block], lengths[block],
			      coll_lane_next(&lanes[RECEIVES]));
	}
	for (int hop = 0; hop < n - 1; hop++) {
		int block = (group->index - hop + n) % n;

		if (!is_direct(group, lengths[block]))
			net_post_send(call->net, group_neighbour(group, 1), coll_tag(call),
				      all + starts[block], lengths[block],
				      coll_lane_next(&lanes[SENDS]));
		if (coll_lane_wait(call->net, &lanes[RECEIVES], 1, err) < 0)
			return -1;
	}
	return 0;
}

int coll_allgather_bytes(struct net *net, const struct group *group, const void *mine,
			 size_t length, unsigned char **all, size_t *starts, size_t *lengths,
			 struct error *err)
{
	struct coll_call call = { .net = net, .group = group, .kind = COLL_BYTES };
	size_t n = (size_t)group->count;
	struct coll_lane lanes[LANES] = { coll_lane_new(n), coll_lane_new(2 * n) };
	unsigned char *blocks = NULL;
	int status = -1;

	for (int i = 1; i < group->count && is_direct(group, length); i++)
		net_post_send(net, group_neighbour(group, i), coll_tag(&call), mine, length,
			      coll_lane_next(&lanes[SENDS]));
	if (exchange_lengths(net, group, length, lengths, err) == 0)
		blocks = coll_bytes_lay_out(group, starts, lengths, err);
	if (blocks) {
		if (length)
			memcpy(blocks + starts[group->index], mine, length);
		status = gather_blocks(&call, blocks, starts, lengths, lanes, err);
	}
	status = coll_lanes_end(net, lanes, LANES, status, err);
	if (status < 0)
		free(blocks);
	else
		*all = blocks;
	return status;
}
