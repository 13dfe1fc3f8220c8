/* Connections whose keys are used up: OpenSSL updates the key, and a connection with kernel TLS is
 * replaced. The kernel takes part only where its `tls` module is loaded. */
/* tags: threads */
#include "tests/support/unit.h"

#include "tests/support/cluster.h"

#define REKEY_BYTES (1 << 20)
#include "runtime/transport/tls.c" /* replaces the library's */

enum { WORDS = (3 << 20) + 1 }; /* more than the sockets hold */

static uint32_t *message_of(int rank)
{
	uint32_t *words = xmalloc(WORDS * sizeof(*words));

	for (uint32_t i = 0; i < WORDS; i++)
		words[i] = i * 2654435761U + (uint32_t)rank;
	return words;
}

/* Both ranks fill their sockets at once, and each closes as soon as it is done. */
static void exchange(int rank, struct net *net, void *arg)
{
	uint32_t *out = message_of(rank), *expected = message_of(1 - rank);
	uint32_t *in = xcalloc(WORDS, sizeof(*in));
	struct net_request requests[2];
	struct error err;

	(void)arg;
	net_post_recv(net, 1 - rank, 1, in, WORDS * sizeof(*in), &requests[0]);
	net_post_send(net, 1 - rank, 1, out, WORDS * sizeof(*out), &requests[1]);
	cluster_must(net_wait_all(net, requests, 2, &err), &err);
	assert(memcmp(in, expected, WORDS * sizeof(*in)) == 0);
	free(out);
	free(in);
	free(expected);
}

static void exchange_over(const char *spec, double silence_s)
{
	struct cluster c = { .spec = spec, .world = 2 };

	cluster_prepare(&c);
	c.env[0].silence_s = c.env[1].silence_s = silence_s;
	cluster_start(&c, exchange, NULL);
	cluster_release(&c);
}

static void messages_outlast_their_keys(void **state)
{
	(void)state;
	exchange_over("tcp", 60);
	exchange_over("tcp streams=2", 60);
	exchange_over("tcp kernel_tls=no", 60);
}

static void a_connection_that_cannot_be_resumed_updates_its_keys(void **state)
{
	(void)state;
	exchange_over("tcp", 0);
}

/* Each stream has its own thread, which may still be encrypting. */
static void abort_sends(int rank, struct net *net, void *arg)
{
	uint32_t *out = message_of(rank);
	struct net_request requests[2];
	struct error err;

	(void)arg;
	for (int i = 0; i < 2; i++)
		net_post_send(net, 1 - rank, NET_TAG_STREAM(UINT64_C(1), i), out,
			      WORDS * sizeof(*out), &requests[i]);
	net_abort(net, "stopped");
	assert(net_wait_all(net, requests, 2, &err) < 0);
	free(out);
}

static void aborted_sends_return_their_buffers(void **state)
{
	(void)state;
	cluster_run("tcp streams=2", 2, abort_sends, NULL);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(messages_outlast_their_keys),
		cmocka_unit_test(a_connection_that_cannot_be_resumed_updates_its_keys),
		cmocka_unit_test(aborted_sends_return_their_buffers),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
