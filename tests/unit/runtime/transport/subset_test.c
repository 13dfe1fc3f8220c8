/* Subsets of a net: renumbered ranks, collectives and unsolicited messages. */
/* tags: threads */
#include <stdatomic.h>

#include "lib/system/clock.h"
#include "runtime/coll/coll.h"
#include "tests/support/cluster.h"
#include "tests/support/unit.h"

enum { WORLD = 5, COUNT = 1000 };

static const int members[2][3] = { { 4, 0, 2 }, { 3, 1 } };

static void note_sender(void *arg, int peer, uint64_t tag, const void *bytes, size_t length)
{
	(void)tag;
	assert(length == sizeof(peer) && memcmp(bytes, &peer, length) == 0);
	atomic_store((atomic_bool *)arg, true);
}

static void subset_body(int rank, struct net *all, void *arg)
{
	int count = 3 - rank % 2, ranks[WORLD];
	struct net *net = net_subset(all, members[rank % 2], count);
	int own = net_rank(net);
	struct group group = group_world(ranks, count, own);
	atomic_bool served = false;
	struct error err;
	float x[COUNT];

	(void)arg;
	assert(net_world(net) == count && members[rank % 2][own] == rank);
	assert(strcmp(net_host(net, 0), net_host(all, members[rank % 2][0])) == 0);
	net_serve(net, note_sender, &served);
	for (size_t i = 0; i < COUNT; i++)
		x[i] = (float)rank;
	cluster_must(coll_allreduce(net, &group, COLL_AUTO, x, COUNT, &err), &err);
	assert(x[0] == (rank % 2 ? 4 : 6) && x[COUNT - 1] == x[0]);
	assert(net_payload_sent(net) >= sizeof(x) &&
	       net_payload_sent(net) == net_payload_sent(all));
	cluster_must(
		net_notify(net, (own + 1) % count, NET_TAG_UNSOLICITED, &own, sizeof(own), &err),
		&err);
	while (!served)
		clock_sleep(0.001);
	net_serve(net, NULL, NULL);
	net_close(net);
	group = group_world(ranks, WORLD, rank);
	cluster_must(coll_barrier(all, &group, &err), &err);
}

static void subsets_communicate_with_their_own_numbers(void **state)
{
	(void)state;
	cluster_run("tcp", WORLD, subset_body, NULL);
	cluster_run_emulated(WORLD, 60, subset_body, NULL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(subsets_communicate_with_their_own_numbers),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
