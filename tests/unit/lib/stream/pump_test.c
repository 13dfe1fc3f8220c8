/* Copying bytes between two ends. */
#include "tests/support/unit.h"

#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/stream/pump.h"

enum { BYTES = 200 << 10 }; /* more than the pump reads at once */

static void make_pair(int ends[2])
{
	int size = 1 << 20;

	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends), 0);
	for (int i = 0; i < 2; i++)
		setsockopt(ends[i], SOL_SOCKET, SO_SNDBUF, &size, sizeof(size));
}

static void who_closes_leaves_all_it_has_sent(void **state)
{
	static char bytes[BYTES + 1];
	int sent[2], there[2], refused[2];
	struct pump_end from, to;

	(void)state;
	make_pair(sent);
	make_pair(there);
	assert_int_equal(pipe(refused), 0);
	close(refused[0]);
	assert_int_equal(write(sent[0], bytes, BYTES), BYTES);
	assert_int_equal(write(there[0], bytes, 1), 1);
	close(sent[0]);
	from = (struct pump_end){ .in = sent[1], .out = refused[1] };
	to = (struct pump_end){ .in = there[1], .out = there[1] };
	pump_run(&from, &to, -1);
	assert_int_equal(recv(there[0], bytes, sizeof(bytes), MSG_WAITALL), BYTES);
	close(there[0]);
	close(there[1]);
	close(sent[1]);
	close(refused[1]);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(who_closes_leaves_all_it_has_sent),
	};

	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
