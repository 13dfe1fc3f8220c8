/* Ranks that dial each other at two addresses at once agree on one set of connections. */
/* tags: threads */
#include "tests/support/unit.h"

#include "lib/system/clock.h"
#include "tests/support/cluster.h"

enum { WORLD = 5, STREAMS = 3 };

static void ignore_report(void *arg, int peer)
{
	(void)arg;
	(void)peer;
}

static void exchange_on_all_streams(struct net *a, struct net *b)
{
	struct net_request requests[2];
	struct error err;

	assert_int_equal(net_streams(a, net_rank(b)), STREAMS);
	for (int stream = 0; stream < STREAMS; stream++) {
		uint64_t tag = NET_TAG_STREAM(UINT64_C(1), stream);
		int got = -1;

		net_post_recv(b, net_rank(a), tag, &got, sizeof(got), &requests[0]);
		net_post_send(a, net_rank(b), tag, &stream, sizeof(stream), &requests[1]);
		cluster_must(net_wait(a, &requests[1], &err), &err);
		cluster_must(net_wait(b, &requests[0], &err), &err);
		assert_int_equal(got, stream);
	}
}

/* Odd ranks start late, so that the attempts of higher and lower ranks are waiting for them. */
static void open_staggered(struct cluster *c, struct opener *openers)
{
	for (int late = 0; late < 2; late++) {
		clock_sleep(late * 0.3);
		for (int rank = late; rank < WORLD; rank += 2) {
			opener_init(&openers[rank], c, rank);
			assert_int_equal(pthread_create(&openers[rank].thread, NULL, opener_thread,
							&openers[rank]),
					 0);
		}
	}
	for (int rank = 0; rank < WORLD; rank++) {
		pthread_join(openers[rank].thread, NULL);
		cluster_must(openers[rank].net ? 0 : -1, &openers[rank].err);
	}
}

static void race(const char *spec)
{
	static _Atomic bool reported[WORLD];
	const struct net_relay relay_service = { .report = ignore_report, .reported = reported };
	struct cluster c = { .spec = spec, .world = WORLD };
	struct opener openers[WORLD];

	cluster_prepare(&c);
	for (int rank = 0; rank < WORLD; rank++) {
		c.peers[rank].public_address = c.peers[rank].address;
		c.peers[rank].public_port = c.peers[rank].port;
		c.env[rank].relay_service = &relay_service;
		c.env[rank].silence_s = 60;
	}
	open_staggered(&c, openers);
	for (int i = 0; i < WORLD * WORLD; i++)
		if (i / WORLD != i % WORLD)
			exchange_on_all_streams(openers[i / WORLD].net, openers[i % WORLD].net);
	for (int rank = 0; rank < WORLD; rank++)
		net_close(openers[rank].net);
	cluster_release(&c);
}

static void concurrent_attempts_leave_one_set_of_connections(void **state)
{
	(void)state;
	race("tcp streams=3");
	race("tcp streams=3 encrypt=no");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(concurrent_attempts_leave_one_set_of_connections),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
