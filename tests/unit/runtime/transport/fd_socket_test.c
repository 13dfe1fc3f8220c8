/* Passing descriptors between processes, when the other side fails. */
#include "tests/support/unit.h"

#include <sys/socket.h>
#include <sys/stat.h>

#include "lib/system/digest.h"
#include "runtime/transport/fd_socket.h"
#include "runtime/worker/orphan.h"
#include "tests/support/scratch.h"

static struct error err;

static void missing_descriptors_are_an_error(void **state)
{
	int pair[2], fds[2];
	char word = 0;

	(void)state;
	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, pair), 0);
	assert_int_equal(fd_socket_take(pair[1], &word, 1, fds, 2, 0, &err), -1);
	assert_non_null(strstr(err.text, "timed out waiting for another dstrain process"));
	assert_int_equal(fd_socket_pass(pair[0], &word, 1, pair, 1, &err), 0);
	assert_int_equal(fd_socket_take(pair[1], &word, 1, fds, 2, 60, &err), -1);
	assert_non_null(strstr(err.text, "received too few file descriptors"));
	close(pair[0]);
	close(pair[1]);
}

static void a_socket_whose_name_is_taken_is_an_error(void **state)
{
	struct fd_socket fd_socket;

	(void)state;
	setenv("XDG_RUNTIME_DIR", scratch, 1);
	assert_int_equal(mkdir("dstrain", 0700), 0);
	assert_int_equal(mkdir("dstrain/0000000000000001-2-3", 0700), 0);
	assert_int_equal(fd_socket_open(&fd_socket, 1, 2, 3, &err), -1);
	assert_non_null(strstr(err.text, "cannot create the socket '"));
	assert_true(file_exists("dstrain/0000000000000001-2-3"));
}

static void an_orphan_keeps_listening_if_its_adopter_exits(void **state)
{
	const int streams[] = { STDERR_FILENO, STDERR_FILENO, STDERR_FILENO };
	struct fd_socket orphan;
	uint64_t run;
	int adopter;

	(void)state;
	assert_int_equal(random_bytes(&run, sizeof(run), &err), 0);
	orphan_listen(&orphan, run);
	assert_int_equal(orphan_accept(&orphan, &err), -1);
	assert_non_null(strstr(err.text, "the connection failed"));
	adopter = fd_socket_connect_named(run, 0, &err);
	assert_int_equal(fd_socket_pass(adopter, "", 1, streams, 3, &err), 0);
	close(adopter);
	assert_int_equal(orphan_accept(&orphan, &err), -1);
	assert_non_null(strstr(err.text, "the connecting process exited"));
	assert_true(orphan.fd >= 0);
	fd_socket_close(&orphan);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(missing_descriptors_are_an_error),
		cmocka_unit_test(a_socket_whose_name_is_taken_is_an_error),
		cmocka_unit_test(an_orphan_keeps_listening_if_its_adopter_exits),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
