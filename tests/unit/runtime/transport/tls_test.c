/* Connections whose keys are used up: OpenSSL updates the key, and a connection with kernel TLS is
 * replaced. */
/* tags: threads */
#define _GNU_SOURCE /* syscall */
#include "tests/support/unit.h"

#include <sys/syscall.h>
#include <unistd.h>

#include "tests/support/cluster.h"

#define REKEY_BYTES (1 << 20)
#include "runtime/transport/tls.c" /* replaces the library's */

enum { WORDS = (3 << 20) + 1 }; /* more than the sockets hold */

static bool ignores_options;
static atomic_int attempts, attached,
	keys; /* to attach the module; successful ones; keys it took */

/* Replaces the C library's function, for OpenSSL too. */
int setsockopt(int fd, int level, int name, const void *value, socklen_t length)
{
	bool attaches = level == IPPROTO_TCP && name == TCP_ULP;
	char module[16] = "";
	socklen_t size = sizeof(module) - 1;

	if (attaches)
		attempts++;
	if (ignores_options && (level == SOL_TLS || attaches))
		return 0;
	if (syscall(SYS_setsockopt, fd, level, name, value, length) < 0)
		return -1;
	if (attaches && getsockopt(fd, level, name, module, &size) == 0 &&
	    strcmp(module, "tls") == 0)
		attached++;
	if (level == SOL_TLS)
		keys++;
	return 0;
}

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

static void run_pair(const char *spec, double silence_s, cluster_body *body)
{
	struct cluster c = { .spec = spec, .world = 2 };

	attempts = attached = keys = 0;
	cluster_prepare(&c);
	c.env[0].silence_s = c.env[1].silence_s = silence_s;
	cluster_start(&c, body, NULL);
	cluster_release(&c);
}

static void messages_outlast_their_keys(void **state)
{
	(void)state;
	run_pair("tcp", 60, exchange);
	run_pair("tcp streams=2", 60, exchange);
	assert_int_equal(attempts, 0); /* kernel TLS is off by default */
}

static void a_connection_that_cannot_be_resumed_updates_its_keys(void **state)
{
	(void)state;
	run_pair("tcp kernel_tls=yes", 0, exchange);
	assert_int_equal(attempts, 0);
}

/* A sandbox such as gVisor reports success for socket options that it does not know. */
static void a_kernel_that_ignores_the_key_gets_no_plaintext(void **state)
{
	(void)state;
	ignores_options = true;
	run_pair("tcp kernel_tls=yes", 60, exchange);
	ignores_options = false;
	assert_true(attempts > 0);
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
	run_pair("tcp streams=2", 0, abort_sends);
	run_pair("tcp streams=2", 60, abort_sends);
}

static void the_tls_kernel_module_gets_a_key_for_each_new_connection(void **state)
{
	(void)state;
	run_pair("tcp kernel_tls=yes", 60, exchange);
	if (!attached)
		skip();
	assert_true(keys > 2);
	run_pair("tcp kernel_tls=yes streams=2", 60, exchange);
	run_pair("tcp kernel_tls=yes streams=2", 60, abort_sends);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(messages_outlast_their_keys),
		cmocka_unit_test(a_connection_that_cannot_be_resumed_updates_its_keys),
		cmocka_unit_test(a_kernel_that_ignores_the_key_gets_no_plaintext),
		cmocka_unit_test(aborted_sends_return_their_buffers),
		cmocka_unit_test(the_tls_kernel_module_gets_a_key_for_each_new_connection),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
