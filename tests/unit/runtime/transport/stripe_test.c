/* Long messages travel on all connections to a peer, and keep their order and contents. */
/* tags: threads */
#include "tests/support/unit.h"

#include <stdatomic.h>

#include "lib/system/clock.h"
#include "tests/support/cluster.h"

#define SPEC "tcp shared_memory=no streams=3"

/* Around the size of a stripe header and the limit of whole messages. */
static const size_t lengths[] = { 1500001, 0, 18, 19, 20, 262144, 262145, 7, 700003, 19 };
enum { COUNT = ARRAY_SIZE(lengths), MOST = 1500001, TAG = 5 };

static unsigned char *message(size_t number)
{
	unsigned char *bytes = xmalloc(MOST);

	for (size_t i = 0; i < lengths[number]; i++)
		bytes[i] = (unsigned char)(((uint32_t)(i + number) * 2654435761u) >> 24);
	return bytes;
}

static void check(size_t number, const void *bytes, size_t length)
{
	unsigned char *wanted = message(number);

	assert(length == lengths[number] && (!length || memcmp(bytes, wanted, length) == 0));
	free(wanted);
}

static void solicited_body(int rank, struct net *net, void *up_to)
{
	struct net_request requests[COUNT];
	unsigned char *bytes[COUNT];
	struct error err;

	for (size_t i = 0; i < COUNT; i++) {
		bytes[i] = rank ? xcalloc(1, MOST) : message(i);
		if (rank == 0)
			net_post_send(net, 1, TAG, bytes[i], lengths[i], &requests[i]);
		else if (up_to)
			net_post_recv_up_to(net, 0, TAG, bytes[i], MOST, &requests[i]);
		else
			net_post_recv(net, 0, TAG, bytes[i], lengths[i], &requests[i]);
	}
	for (size_t i = COUNT; i-- > 0;) { /* the order of the waits does not matter */
		cluster_must(net_wait(net, &requests[i], &err), &err);
		check(i, bytes[i], net_received(&requests[i]));
		free(bytes[i]);
	}
}

static void receives_match_striped_messages_in_order(void **state)
{
	cluster_run(SPEC, 2, solicited_body, NULL);
	cluster_run(SPEC, 2, solicited_body, state);
}

static atomic_size_t delivered;

static void handle(void *arg, int peer, uint64_t tag, const void *bytes, size_t length)
{
	(void)arg;
	assert(peer == 0 && tag == NET_TAG_UNSOLICITED + delivered);
	check(delivered, bytes, length);
	delivered++;
}

static void unsolicited_body(int rank, struct net *net, void *arg)
{
	struct net_request ready;
	struct error err;

	(void)arg;
	net_serve(net, handle, NULL);
	if (rank == 0)
		net_post_recv(net, 1, TAG, NULL, 0, &ready);
	else
		net_post_send(net, 0, TAG, NULL, 0, &ready);
	cluster_must(net_wait(net, &ready, &err), &err);
	for (size_t i = 0; i < COUNT && rank == 0; i++) {
		unsigned char *bytes = message(i);

		cluster_must(net_push(net, 1, NET_TAG_UNSOLICITED + i, bytes, lengths[i], &err),
			     &err);
		free(bytes);
	}
	for (double deadline = clock_now() + 60; delivered < COUNT; clock_sleep(0.001))
		assert(clock_now() < deadline);
}

static void short_unsolicited_messages_do_not_overtake_striped_ones(void **state)
{
	(void)state;
	cluster_run(SPEC, 2, unsolicited_body, NULL);
}

static void misfit_body(int rank, struct net *net, void *arg)
{
	unsigned char *bytes = xcalloc(1, MOST);
	struct net_request request;
	struct error err;

	(void)arg;
	if (rank == 0) {
		net_post_send(net, 1, TAG, bytes, MOST, &request);
		net_wait(net, &request, &err); /* the receiver may have closed */
	} else {
		net_post_recv_up_to(net, 0, TAG, bytes, MOST - 1, &request);
		assert(net_wait(net, &request, &err) < 0);
		assert(strstr(err.text, "a message of 1500001 bytes instead of at most 1500000"));
	}
	free(bytes);
}

static void a_striped_message_that_is_too_long_is_refused(void **state)
{
	(void)state;
	cluster_run(SPEC, 2, misfit_body, NULL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(receives_match_striped_messages_in_order),
		cmocka_unit_test(short_unsolicited_messages_do_not_overtake_striped_ones),
		cmocka_unit_test(a_striped_message_that_is_too_long_is_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
