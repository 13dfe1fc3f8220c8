/* Runs the collectives that a script requests. Every collective has its own tags, so that the
 * messages of one that failed or was abandoned never reach another. */
#include "runtime/script/group_coll.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "runtime/coll/coll_flow.h"
#include "runtime/transport/transport.h"

enum { ID_BITS = 40, TRANSFER_BYTES = 4 * sizeof(uint64_t) };

struct transfer {
	uint64_t sends, peer, offset, length;
};

void group_plan_set(struct group_plan *plan, const struct group *group,
		    enum coll_algorithm algorithm)
{
	group_plan_release(plan);
	plan->ranks = xcalloc((size_t)group->count, sizeof(*plan->ranks));
	memcpy(plan->ranks, group->ranks, (size_t)group->count * sizeof(*plan->ranks));
	plan->cost = *coll_cost_of(group);
	plan->algorithm = algorithm;
	if (group->parts) {
		partition_copy(&plan->partition, coll_parts_partition(group->parts));
		plan->parts = coll_parts_new(&plan->partition);
	}
}

struct group group_plan_world(const struct group_plan *plan, const struct net *net)
{
	struct group world = { .ranks = plan->ranks,
			       .count = net_world(net),
			       .cost = &plan->cost,
			       .parts = plan->parts };

	world.index = group_index(&world, net_rank(net));
	return world;
}

void group_plan_release(struct group_plan *plan)
{
	coll_parts_free(plan->parts);
	partition_release(&plan->partition);
	free(plan->ranks);
	*plan = (struct group_plan){ 0 };
}

static int invalid_request(struct error *err)
{
	return error_set(err, "invalid request from the script's process group (protocol error)");
}

/* coll_tag shifts a group's id left by eight bits. */
static uint64_t request_id(const struct group_coll *coll)
{
	return NET_TAG_SCRIPT >> 8 | coll->request.id % (UINT64_C(1) << ID_BITS);
}

static uint64_t request_tag(const struct group_coll *coll)
{
	return coll_tag(&(struct coll_call){ .group = &(struct group){ .id = request_id(coll) },
					     .kind = COLL_LENGTHS });
}

static bool take_transfer(const struct group_coll *coll, struct wire *wire, struct transfer *out)
{
	out->sends = wire_get_u64(wire);
	out->peer = wire_get_u64(wire);
	out->offset = wire_get_u64(wire);
	out->length = wire_get_u64(wire);
	return out->peer < (uint64_t)net_world(coll->net) &&
	       (int)out->peer != net_rank(coll->net) && out->offset <= coll->memory_bytes &&
	       out->length <= coll->memory_bytes - out->offset && out->length <= NET_LENGTH_MAX;
}

/* Unlike the collectives of runtime/coll, a failure does not abort the net. */
static int run_exchange(const struct group_coll *coll, struct buf *reply, struct error *err)
{
	size_t count = coll->body.length / TRANSFER_BYTES;
	struct wire wire = wire_reader(coll->body.data, coll->body.length);
	SCOPED_FREE struct transfer *transfers = xcalloc(count, sizeof(*transfers));
	SCOPED_FREE struct net_request *requests = xcalloc(count, sizeof(*requests));
	int status = 0;

	for (size_t i = 0; i < count; i++)
		if (!take_transfer(coll, &wire, &transfers[i]))
			return invalid_request(err);
	for (size_t i = 0; i < count; i++) {
		const struct transfer *transfer = &transfers[i];
		unsigned char *bytes = transfer->length ? coll->memory + transfer->offset : NULL;

		if (transfer->sends)
			net_post_send(coll->net, (int)transfer->peer, request_tag(coll), bytes,
				      transfer->length, &requests[i]);
		else
			net_post_recv(coll->net, (int)transfer->peer, request_tag(coll), bytes,
				      transfer->length, &requests[i]);
	}
	for (size_t i = 0; i < count; i++) {
		if (net_wait(coll->net, &requests[i], status ? IGNORE_ERROR : err) == 0)
			continue;
		if (status == 0 && coll->request.total &&
		    net_await_drop(coll->net, requests[i].peer))
			wire_put_u32(reply, (uint32_t)requests[i].peer);
		else
			status = -1;
	}
	return status;
}

/* The root announces the size first. It does not wait for replies, so this adds no latency. */
static int run_broadcast(const struct group_coll *coll, const struct group *group,
			 struct error *err)
{
	const struct group_request *request = &coll->request;
	SCOPED_FREE struct net_request *requests = xcalloc((size_t)group->count, sizeof(*requests));
	int root = (int)request->peer;
	uint64_t total = request->total;
	size_t posted = 0;

	if (group->index != root)
		net_post_recv(coll->net, group->ranks[root], request_tag(coll), &total,
			      sizeof(total), &requests[posted++]);
	for (int i = 1; i < group->count && group->index == root; i++)
		net_post_send(coll->net, group_neighbour(group, i), request_tag(coll), &total,
			      sizeof(total), &requests[posted++]);
	if (net_wait_all(coll->net, requests, posted, err) < 0)
		return -1;
	if (total != request->total)
		return error_set(err, "rank %d sent a message of %llu bytes instead of %llu",
				 group->ranks[root], (unsigned long long)total,
				 (unsigned long long)request->total);
	return coll_broadcast(coll->net, group, root, coll->memory, request->bytes, err);
}

static int run_sum(const struct group_coll *coll, struct group group, struct error *err)
{
	const struct group_request *request = &coll->request;
	enum coll_algorithm algorithm = COLL_AUTO;

	if (request->total > coll->memory_bytes - request->bytes || request->total % sizeof(float))
		return invalid_request(err);
	if (group.count == net_world(coll->net)) {
		group = group_plan_world(&coll->plan, coll->net);
		group.id = request_id(coll);
		algorithm = coll->plan.algorithm;
	}
	return coll_allreduce(coll->net, &group, algorithm,
			      (float *)(void *)(coll->memory + request->total),
			      request->bytes / sizeof(float), err);
}

/* Fills ranks[group->count] and finds this rank among them. */
static bool take_members(const struct group_coll *coll, struct group *group, int *ranks)
{
	struct wire wire = wire_reader(coll->body.data, coll->body.length);

	for (int i = 0; i < group->count; i++) {
		ranks[i] = (int)wire_get_u32(&wire);
		if (ranks[i] < 0 || ranks[i] >= net_world(coll->net))
			return false;
		if (ranks[i] == net_rank(coll->net))
			group->index = i;
	}
	return group->index >= 0;
}

int group_coll_run(struct group_coll *coll, struct buf *reply, struct error *err)
{
	const struct group_request *request = &coll->request;
	struct group group = { .count = (int)(coll->body.length / sizeof(uint32_t)),
			       .index = -1,
			       .id = request_id(coll),
			       .cost = &coll->plan.cost };
	SCOPED_FREE int *ranks = NULL;

	if (request->kind == GROUP_EXCHANGE)
		return run_exchange(coll, reply, err);
	group.ranks = ranks = xcalloc((size_t)group.count, sizeof(*ranks));
	if (!take_members(coll, &group, ranks) || request->bytes > coll->memory_bytes ||
	    request->peer >= (uint32_t)group.count || request->kind > GROUP_EXCHANGE)
		return invalid_request(err);
	if (request->kind == GROUP_SUM)
		return run_sum(coll, group, err);
	if (request->kind == GROUP_BROADCAST)
		return run_broadcast(coll, &group, err);
	return coll_barrier(coll->net, &group, err);
}
