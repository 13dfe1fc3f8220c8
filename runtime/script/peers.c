/* Communication between the ranks' scripts, other than the exchange of gradients. */
#include "runtime/script/peers.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"

/* Group ids that nothing else uses; the second only provides the tag of announcements. */
enum { GATHERS = 1 << 11, ANNOUNCEMENTS };
#define ANNOUNCEMENT_TAG ((uint64_t)ANNOUNCEMENTS << 8)

static const char *call_name(unsigned call)
{
	switch (call) {
	case PEERS_BACKWARD: return "ran a backward pass";
	case PEERS_MEAN: return "called run.mean()";
	case PEERS_WEIGH: return "called run.weigh()";
	default: return "ended the step";
	}
}

void peers_join(struct script_peers *peers, struct net *net, int world, bool lockstep)
{
	if (world == 1)
		return;
	peers->net = net;
	peers->ranks = xcalloc((size_t)world, sizeof(*peers->ranks));
	peers->world = group_world(peers->ranks, world, net_rank(net));
	peers->world.id = GATHERS;
	peers->lockstep = lockstep;
}

int peers_announce(struct script_peers *peers, enum peers_call call, size_t step, struct error *err)
{
	bool sending = peers->sending;

	if (!peers->lockstep)
		return 0;
	peers->sending = false;
	if (sending && net_wait(peers->net, &peers->send, err) < 0)
		return -1;
	peers->call[0] = (unsigned char)call;
	for (size_t i = 1; i < sizeof(peers->call); i++, step >>= 8)
		peers->call[i] = (unsigned char)step;
	net_post_send(peers->net, group_neighbour(&peers->world, 1), ANNOUNCEMENT_TAG, peers->call,
		      sizeof(peers->call), &peers->send);
	peers->sending = peers->expects = true;
	return 0;
}

int peers_check(struct script_peers *peers, size_t step, struct error *err)
{
	unsigned char other[sizeof(peers->call)];
	struct net_request request;
	int previous;

	if (!peers->expects)
		return 0;
	peers->expects = false;
	previous = group_neighbour(&peers->world, -1);
	net_post_recv(peers->net, previous, ANNOUNCEMENT_TAG, other, sizeof(other), &request);
	if (net_wait(peers->net, &request, err) < 0)
		return -1;
	if (memcmp(other, peers->call, sizeof(other)) == 0)
		return 0;
	return error_set(err,
			 "the ranks' scripts took different paths at step %zu: rank %d %s while "
			 "rank %d %s%s; every rank must call run.mean(), run.weigh() and, outside "
			 "run.no_sync(), backward() equally often",
			 step + 1, peers->world.index, call_name(peers->call[0]), previous,
			 call_name(other[0]), other[1] == peers->call[1] ? "" : " in another step");
}

static void add_part(struct buf *out, const void *bytes, size_t length)
{
	wire_put_u64(out, length);
	if (length)
		buf_add(out, bytes, length);
}

int peers_gather(struct script_peers *peers, const struct buf *own, struct buf *out,
		 struct error *err)
{
	size_t count = (size_t)peers->world.count;
	SCOPED_FREE size_t *starts = NULL;
	SCOPED_FREE unsigned char *all = NULL;

	if (!peers->net) {
		add_part(out, own->data, own->length);
		return 0;
	}
	starts = xcalloc(2 * count, sizeof(*starts));
	if (coll_allgather_bytes(peers->net, &peers->world, own->data, own->length, &all, starts,
				 starts + count, err) < 0)
		return -1;
	for (size_t i = 0; i < count; i++)
		add_part(out, all + starts[i], starts[count + i]);
	return 0;
}

void peers_release(struct script_peers *peers)
{
	free(peers->ranks);
}
