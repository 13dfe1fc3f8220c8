/* Answers of hosts with workers of a dead orchestrator: only a report of kept states makes them
 * survivors. Each message has a process, which is this program. */
#include "tests/support/unit.h"

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/hosts/hosts.h"
#include "lib/orchestrator/adoption.h"
#include "lib/orchestrator/channel.h"
#include "lib/orchestrator/survivors.h"
#include "lib/system/file.h"
#include "tests/support/fake_worker.h"
#include "tests/support/remove_tree.h"

enum { GARBAGE = CONTROL_TYPES, ENDED, ANSWERS };

/* Stand-in for `dstrain adopt`: the next answer that no other process has given. */
static int answer(void)
{
	const char *directory = getenv("ANSWERS");
	struct buf frames = { 0 };
	int type = CONTROL_HELLO, taken;
	char byte;

	for (;; type++) {
		char *path = xasprintf("%s/%d", directory, type);

		taken = open(path, O_CREAT | O_EXCL | O_CLOEXEC, 0600);
		free(path);
		if (taken >= 0)
			break;
	}
	if (type == ENDED)
		return 1;
	worker_message(&frames, type == GARBAGE ? CONTROL_OUT : (enum control_type)type, 0, 7, 1);
	if (type == GARBAGE) /* a length that no message has */
		memset(frames.data + 8, 0xff, 4);
	file_write_all(STDOUT_FILENO, frames.data, frames.length);
	buf_release(&frames);
	while (read(STDIN_FILENO, &byte, 1) > 0)
		;
	return 1;
}

static void only_a_report_of_kept_state_makes_a_survivor(void **state)
{
	char name[] = "h", directory[] = "/tmp/adoption.XXXXXX";
	struct host host = { .name = name, .local = true, .slots = ANSWERS - CONTROL_HELLO };
	const struct hosts hosts = { .entries = &host, .count = 1 };
	struct survivors survivors = { .mark = "feed" };
	bool reached = false;
	const struct adoption adoption = {
		.survivors = &survivors, .hosts = &hosts, .fanout = 1, .reached = &reached
	};
	struct error err;

	(void)state;
	assert_non_null(mkdtemp(directory));
	setenv("ANSWERS", directory, 1);
	assert_int_equal(adoption_run(&adoption), 1);
	assert_true(reached);
	assert_int_equal(survivors_step(&survivors, &hosts), 7);
	survivors_release(&survivors);
	remove_tree(directory, &err);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_a_report_of_kept_state_makes_a_survivor),
	};

	signal(SIGPIPE, SIG_IGN);
	if (argc > 1 && strcmp(argv[1], "adopt") == 0)
		return answer();
	return cmocka_run_group_tests(tests, NULL, NULL);
}
