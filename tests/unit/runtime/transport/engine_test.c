/* The engine of tcp: a peer that leaves during the set-up, and the threads that do the I/O. */
#include "tests/support/unit.h"

#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/system/clock.h"
#include "runtime/transport/engine.h"
#include "runtime/transport/mailbox.h"
#include "runtime/transport/stream.h"
#include "runtime/transport/transport.h"

enum { STREAMS = 3 };

/* Returns the peer's end of the connection. */
static int connect_peer(struct engine *engine, int number)
{
	struct stream stream;
	int ends[2];

	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
	stream = (struct stream){ .fd = ends[0] };
	stream.plain_in = stream.plain_out = true;
	engine_add(engine, 1, number, &stream, false);
	return ends[1];
}

static void a_peer_that_has_left_gets_no_further_connection(void **state)
{
	const struct net_peer peers[2] = { { .host = "node0" }, { .host = "node1" } };
	const struct net_env env = { .world = 2, .listener = -1, .peers = peers, .timeout_s = 60 };
	const int streams[] = { 1, STREAMS };
	struct mailbox *box = mailbox_new(&env, streams, NULL, NULL);
	struct engine *engine;
	struct error err;
	char byte;
	int late;

	(void)state;
	engine = engine_new(box, &env, streams, (struct engine_params){ .shards = 1 }, &err);
	assert_non_null(engine);
	close(connect_peer(engine, 1));
	while (mailbox_check(box, 1, &err) == 0)
		engine_progress(engine, clock_now() + 60);
	assert_string_equal(err.text, "lost rank 1 (node1): connection closed");
	late = connect_peer(engine, 0);
	assert_int_equal(read(late, &byte, 1), 0);
	close(late);
	assert_true(engine_all_delivered(engine));
	mailbox_free(box);
	engine_free(engine);
}

static void count_drive(void *arg, const struct net_request *awaited, double until)
{
	(void)awaited;
	(void)until;
	++*(int *)arg;
}

static void the_wait_for_a_last_report_does_no_io(void **state)
{
	const struct net_peer peers[2] = { { .host = "node0" }, { .host = "node1" } };
	const struct net_env env = { .world = 2, .listener = -1, .peers = peers };
	const uint64_t tags[] = { NET_TAG_FINISH, NET_TAG_SCRIPT };
	struct mailbox *box = mailbox_new(&env, NULL, NULL, NULL);
	int drives = 0;

	(void)state;
	mailbox_set_engine(box, &(struct mailbox_engine){ .drive = count_drive, .arg = &drives });
	for (size_t i = 0; i < ARRAY_SIZE(tags); i++) {
		struct net_request request = { .peer = 1, .tag = tags[i], .receive = true };

		mailbox_post_recv(box, &request);
		assert_int_equal(mailbox_wait(box, &request, clock_now(), IGNORE_ERROR), -1);
		assert_int_equal(drives, i);
	}
	mailbox_free(box);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_peer_that_has_left_gets_no_further_connection),
		cmocka_unit_test(the_wait_for_a_last_report_does_no_io),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
