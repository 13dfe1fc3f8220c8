/* The rank that others wait for is named, and seldom. */
/* tags: quick */
#include "tests/support/unit.h"

#include <stdio.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/protocol/control.h"
#include "lib/protocol/straggler.h"
#include "lib/system/log.h"

static char last[256];
static int lines;

static void keep(const char *text)
{
	snprintf(last, sizeof(last), "%s", text);
	lines++;
}

/* A rank computes a step, or waits since one. */
static void tell(struct straggler *straggler, unsigned rank, bool computes, double seconds)
{
	struct control_reader reader = { 0 };
	struct control_frame frame;
	struct error err;

	straggler_put(&reader.in, rank,
		      &(struct straggler_state){ computes, computes ? 7 : 8, seconds, 0 });
	assert_int_equal(control_next(&reader, &frame, &err), 1);
	assert_int_equal(frame.type, CONTROL_STATE);
	assert_int_equal(straggler_take(straggler, &frame, "node3", &err), 0);
	control_reader_release(&reader);
}

static void the_slow_rank_is_named_with_its_step(void **state)
{
	struct straggler straggler = { 0 };

	(void)state;
	lines = 0;
	tell(&straggler, 2, true, 12);
	assert_int_equal(lines, 0); /* nobody waits */
	tell(&straggler, 0, false, 10);
	tell(&straggler, 1, true, 3);
	tell(&straggler, 2, true, 12.4);
	assert_int_equal(lines, 1);
	assert_non_null(
		strstr(last, "waiting for rank 2 (node3), which has been in step 7 for 12 s"));
	tell(&straggler, 2, true, 20);
	assert_int_equal(lines, 1);
	tell(&straggler, 2, true, 25);
	assert_int_equal(lines, 2); /* twice as long */
}

static void a_command_may_pause_between_steps(void **state)
{
	struct straggler straggler = { .pause_s = 30 };

	(void)state;
	lines = 0;
	tell(&straggler, 0, false, 29);
	tell(&straggler, 2, true, 29);
	assert_int_equal(lines, 0);
	tell(&straggler, 0, false, 31);
	tell(&straggler, 2, true, 31);
	assert_non_null(strstr(last, "which finished step 6 and has been busy for 31 s"));
}

static void a_short_wait_at_the_end_of_a_long_step_is_no_news(void **state)
{
	struct straggler straggler = { 0 };

	(void)state;
	lines = 0;
	tell(&straggler, 0, false, 4);
	tell(&straggler, 1, true, 60);
	assert_int_equal(lines, 0);
	tell(&straggler, 0, false, 16);
	tell(&straggler, 1, true, 62);
	assert_int_equal(lines, 1);
}

static void half_a_message_is_refused(void **state)
{
	struct straggler straggler = { 0 };
	struct control_frame frame = { .type = CONTROL_STATE, .payload = "\1\2\3", .length = 3 };
	struct error err;

	(void)state;
	assert_int_equal(straggler_take(&straggler, &frame, "node3", &err), -1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_slow_rank_is_named_with_its_step),
		cmocka_unit_test(a_command_may_pause_between_steps),
		cmocka_unit_test(a_short_wait_at_the_end_of_a_long_step_is_no_news),
		cmocka_unit_test(half_a_message_is_refused),
	};

	log_also(keep);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
