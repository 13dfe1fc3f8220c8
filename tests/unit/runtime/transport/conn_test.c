/* A connection that is resumed again and again must deliver something. */
#include "tests/support/unit.h"

#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/system/clock.h"
#include "runtime/transport/conn.h"
#include "runtime/transport/mailbox.h"
#include "runtime/transport/stream.h"
#include "runtime/transport/transport.h"

static const double stall_s = 0.01;

static struct stream plain_stream(int *other)
{
	struct stream stream;
	int fds[2];

	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, fds),
			 0);
	stream = (struct stream){ .fd = fds[0] };
	stream.plain_in = stream.plain_out = true;
	*other = fds[1];
	return stream;
}

/* Replaces the stream after more than stall_s; the peer has `received` bytes. */
static int resume_late(struct conn *conn, int *other, uint64_t received, struct error *err)
{
	struct stream stream;

	assert_true(conn_write(conn, err) >= 0);
	assert_true(conn_suspend(conn));
	close(*other);
	clock_sleep(2 * stall_s);
	stream = plain_stream(other);
	return conn_resume(conn, &stream, received, err);
}

static void resuming_fails_once_no_bytes_arrive_for_the_stall_time(void **state)
{
	static const struct net_peer peers[] = { { .host = "a" }, { .host = "b" } };
	static const int streams[] = { 1, 1 };
	const struct net_env env = { .world = 2, .peers = peers };
	char bytes[100] = "";
	struct net_request send = { .peer = 1, .bytes = bytes, .length = sizeof(bytes) };
	struct mailbox *box = mailbox_new(&env, streams, NULL, NULL);
	struct error err;
	int other;
	struct stream stream = plain_stream(&other);
	struct conn *conn = conn_new(box, 1, 0, &env, &stream);

	(void)state;
	conn_keep(conn, stall_s);
	for (int i = 0; i < 2; i++) /* idle */
		assert_int_equal(resume_late(conn, &other, 0, &err), 0);
	mailbox_post_send(box, &send);
	for (uint64_t received = 0; received < 3; received++) /* slow */
		assert_int_equal(resume_late(conn, &other, received, &err), 0);
	assert_int_equal(resume_late(conn, &other, 2, &err), -1);
	assert_non_null(strstr(err.text, "no data has arrived"));
	close(other);
	conn_free(conn);
	mailbox_free(box);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(resuming_fails_once_no_bytes_arrive_for_the_stall_time),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
