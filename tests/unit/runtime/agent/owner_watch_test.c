/* Detection of the activity of a host's owner. */
#define _GNU_SOURCE /* posix_openpt */
#include "tests/support/unit.h"

#include <fcntl.h>

#include "runtime/agent/owner_watch.h"
#include "tests/support/scratch.h"

static void a_terminal_in_use_counts_only_with_an_idle_time(void **state)
{
	struct owner_watch watch = { .owner.given = true };
	int terminal = posix_openpt(O_RDWR | O_NOCTTY);

	(void)state;
	assert_true(terminal >= 0);
	setenv("HOME", scratch, 1);
	assert_true(owner_watch_look(&watch));
	assert_int_equal(watch.why.length, 0);
	watch = (struct owner_watch){ .owner = owner_parse("idle: 86400s") };
	assert_true(owner_watch_look(&watch));
	assert_non_null(strstr(buf_text(&watch.why), "last keyboard input "));
	buf_release(&watch.why);
	close(terminal);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_terminal_in_use_counts_only_with_an_idle_time),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
