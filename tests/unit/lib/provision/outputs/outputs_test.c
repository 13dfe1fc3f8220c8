/* A start fails if the outputs cannot be brought up to date on a host. */
#include "tests/support/unit.h"

#include <signal.h>

#include "lib/config/opt.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/outputs/outputs.h"
#include "tests/support/scratch.h"

static void expect_failure(bool resumes, const char *expected)
{
	char first[] = "first", second[] = "second", pattern[] = "out";
	const struct opt_texts patterns = { (char *[]){ pattern }, 1 };
	const struct host hosts[] = { { .name = first }, { .name = second } };
	struct host_session entries[] = { { .host = &hosts[0] }, { .host = &hosts[1] } };
	struct host_sessions sessions = { .entries = entries, .count = 2 };
	struct outputs *outputs = outputs_new(&(struct outputs_env){ .patterns = &patterns,
								     .run_dir = "run",
								     .directory = scratch,
								     .width = 1,
								     .resumes = resumes });
	struct error errors[2];
	int status[2] = { 0 };

	assert_int_equal(outputs_begin(outputs, &sessions, status, errors), 1);
	assert_int_equal(status[0], -1);
	assert_int_equal(status[1], 0); /* local hosts share one directory */
	assert_non_null(strstr(errors[0].text, expected));
	outputs_free(outputs);
}

static void a_host_whose_agent_exits_fails_the_start(void **state)
{
	(void)state;
	expect_failure(true, "first: cannot copy the outputs: ");
	expect_failure(false, "first: cannot restore the outputs: ");
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_host_whose_agent_exits_fails_the_start),
	};

	if (argc > 1 && strcmp(argv[1], "agent") == 0) /* this program plays the agent too */
		return 1;
	signal(SIGPIPE, SIG_IGN);
	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
