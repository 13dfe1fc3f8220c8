/* Workers that are late to leave an owner's machine. */
#include "tests/support/sshd.h"

#include "lib/orchestrator/channel.h"

static void note_kill(void *state, int signal)
{
	assert_int_equal(signal, SIGKILL);
	++*(int *)state;
}

static const struct process_ops ops = { .kill = note_kill };

static void only_what_others_have_kept_is_killed(void **state)
{
	int kills[3] = { 0 }, host = 0, other = 0;
	struct channel channels[3] = { 0 };

	(void)state;
	for (int i = 0; i < 3; i++) {
		channels[i].host = (const struct host *)(const void *)(i < 2 ? &host : &other);
		channels[i].process = (struct process){ .ops = &ops, .state = &kills[i] };
	}
	eviction_begin(channels, 3, channels[0].host);
	eviction_insist(channels, 3);
	assert_int_equal(kills[0] + kills[1] + kills[2], 0); /* they have some seconds */
	channels[0].unwanted = channels[1].unwanted = clock_now() - 60;
	channels[1].left = true;
	channels[2].ended = true;
	eviction_insist(channels, 3);
	assert_int_equal(kills[0], 0);
	channels[2].ended = false;
	eviction_insist(channels, 3);
	eviction_insist(channels, 3);
	assert_int_equal(kills[0], 1);
	assert_int_equal(kills[1] + kills[2], 0);
}

/* A worker of a run with --orphans outlives its streams. */
static void workers_elsewhere_end_with_more_than_their_streams(void **state)
{
	struct host host = make_host("h", server_port), other = { 0 };
	struct ssh *ssh = connect_to(&host);
	struct channel channels[] = { { .host = &host, .ssh = ssh, .mark = "feed" },
				      { .host = &other } };
	double deadline = clock_now() + 60;
	struct error err;
	char line[32] = "";
	size_t length = 0;
	int pid = 0;

	(void)state;
	assert_int_equal(ssh_start(ssh, "export DSTRAIN_RUN=feed; echo $$; exec sleep 600",
				   &channels[0].process, &err),
			 0);
	while (!strchr(line, '\n') && clock_now() < deadline) {
		struct pollfd there = { .fd = channels[0].process.out, .events = POLLIN };
		ssize_t got;

		poll(&there, 1, 1000);
		got = read(there.fd, &line[length], sizeof(line) - 1 - length);
		length += got > 0 ? (size_t)got : 0;
	}
	assert_int_equal(sscanf(line, "%d", &pid), 1);
	channels[0].unwanted = clock_now() - 60;
	eviction_insist(channels, 2);
	while (kill(pid, 0) == 0 && clock_now() < deadline)
		poll(NULL, 0, 5);
	assert_int_equal(kill(pid, 0), -1);
	process_release(&channels[0].process);
	ssh_close(ssh);
	host_release(&host);
}

int main(void)
{
	const struct CMUnitTest here[] = {
		cmocka_unit_test(only_what_others_have_kept_is_killed),
	};
	const struct CMUnitTest there[] = {
		cmocka_unit_test(workers_elsewhere_end_with_more_than_their_streams),
	};
	int failed = cmocka_run_group_tests(here, NULL, NULL);

	return failed + cmocka_run_group_tests(there, set_up, tear_down);
}
