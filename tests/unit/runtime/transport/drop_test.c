/* A tolerant net: dropping a peer ends a strategy's waits, and leaves a script's traffic usable. */
/* tags: threads */
#include <stdatomic.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/clock.h"
#include "tests/support/cluster.h"
#include "tests/support/unit.h"

enum { LOST = 2, BYTES = 1 << 20 }; /* long enough to be striped */

static void drop_body(int rank, struct net *net, void *arg)
{
	atomic_int *finished = arg;
	SCOPED_FREE char *sent = xcalloc(BYTES, 1), *received = xcalloc(BYTES, 1);
	struct net_request strategy, lost, script[2];
	struct error err;

	net_tolerate(net);
	while (rank == LOST && *finished < LOST) /* silent, as behind a pulled cable */
		clock_sleep(0.001);
	if (rank == LOST)
		return;
	sent[BYTES - 1] = (char)(rank + 1);
	net_post_recv(net, 1 - rank, 1, NULL, 0, &strategy);
	net_post_recv(net, LOST, NET_TAG_SCRIPT, NULL, 0, &lost);
	net_post_recv(net, 1 - rank, NET_TAG_SCRIPT, received, BYTES, &script[0]);
	net_drop(net, LOST);
	assert(net_await_drop(net, LOST) && net_is_dropped(net, -1) && !net_is_dropped(net, 0));
	assert(net_wait(net, &strategy, &err) < 0 && net_wait(net, &lost, &err) < 0);
	net_post_recv(net, 1 - rank, 2, NULL, 0, &strategy);
	assert(net_wait(net, &strategy, &err) < 0 && err.kind == ERROR_PEER);
	net_post_send(net, 1 - rank, NET_TAG_SCRIPT, sent, BYTES, &script[1]);
	cluster_must(net_wait_all(net, script, 2, &err), &err);
	assert(received[BYTES - 1] == 2 - rank);
	++*finished;
}

static void only_a_scripts_messages_outlast_a_dropped_peer(void **state)
{
	atomic_int plain = 0, striped = 0;

	(void)state;
	cluster_run("tcp", 3, drop_body, &plain);
	cluster_run("tcp streams=3", 3, drop_body, &striped);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_a_scripts_messages_outlast_a_dropped_peer),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
