/* Exchanging bytes with a process through buffers. */
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "tests/support/unit.h"

#include <math.h>
#include <unistd.h>

#include "lib/base/scoped.h"
#include "lib/system/child.h"
#include "lib/system/clock.h"

static char shell[] = "/bin/sh", flag[] = "-c";

static void start(struct child *child, const char *script)
{
	SCOPED_FREE char *copy = xstrdup(script);
	struct error err;

	assert_int_equal(
		process_start(&child->process, (char *[]){ shell, flag, copy, NULL }, NULL, &err),
		0);
}

static void expect_line(struct child *child, const char *expected)
{
	SCOPED_FREE char *line = child_line(child, clock_now() + 60);

	assert_non_null(line);
	assert_string_equal(line, expected);
}

static void expect_reason(const struct child *child, const char *expected)
{
	struct error err;

	child_explain(child, &err);
	assert_string_equal(err.text, expected);
}

static void input_larger_than_the_pipes_returns_intact(void **state)
{
	SCOPED_BUF struct buf text = { 0 };
	struct child child = { .ends_input = true };

	(void)state;
	for (int i = 0; i < 200000; i++)
		buf_addf(&text, "%d\n", i);
	start(&child, "tee /dev/stderr");
	buf_add(&child.input, text.data, text.length);
	assert_true(child_wait(&child, clock_now() + 60));
	assert_string_equal(child.output.data, text.data);
	assert_in_range(child.errors.length, 1000, 100000);
	assert_string_equal(child.errors.data, text.data + text.length - child.errors.length);
	child_release(&child);
}

static void lines_end_when_stdout_closes(void **state)
{
	struct child child = { 0 };

	(void)state;
	start(&child, "printf 'one\\n\\ntwo\\nrest'; exec >&-; read -r _");
	expect_line(&child, "one");
	expect_line(&child, "");
	expect_line(&child, "two");
	assert_null(child_line(&child, INFINITY));
	assert_int_equal(child.state, CHILD_CLOSED);
	child_release(&child);
}

static void an_unbuffered_line_leaves_the_rest_unread(void **state)
{
	struct child child = { .is_unbuffered = true };
	char rest[8] = "";

	(void)state;
	start(&child, "printf 'reply\\nrest'");
	expect_line(&child, "reply");
	assert_int_equal(read(child.process.out, rest, sizeof(rest) - 1), 4);
	assert_string_equal(rest, "rest");
	child_release(&child);
}

/* SIGPIPE is not ignored here, so it would end the test. */
static void input_for_a_closed_stdin_is_dropped(void **state)
{
	struct child child = { 0 };

	(void)state;
	start(&child, "exit 3");
	assert_true(child_wait(&child, clock_now() + 60));
	buf_addf(&child.input, "request\n");
	child_send(&child);
	assert_int_equal(child.input.length, 0);
	expect_reason(&child, "exit status 3");
	child_release(&child);
}

static void a_wait_ends_at_the_deadline_the_limit_or_a_stop(void **state)
{
	int stop = 0;
	struct child child = { .stop = &stop, .limit = 1 << 20 };

	(void)state;
	start(&child, "read -r _; exec cat /dev/zero");
	assert_null(child_line(&child, clock_now() + 0.01));
	expect_reason(&child, "timed out");
	buf_addf(&child.input, "\n");
	assert_null(child_line(&child, INFINITY));
	expect_reason(&child, "printed more than 1 MiB");
	stop = 1;
	assert_false(child_wait(&child, INFINITY));
	expect_reason(&child, "interrupted");
	child_release(&child);
}

static void expect_run(const char *script, double timeout_s, const char *expected)
{
	SCOPED_FREE char *copy = xstrdup(script);
	SCOPED_BUF struct buf output = { 0 };
	struct error err;
	int status = child_run((char *[]){ shell, flag, copy, NULL }, timeout_s, &output, &err);

	assert_string_equal(status < 0 ? err.text : output.data, expected);
}

static void a_run_returns_its_output_or_the_reason_for_its_failure(void **state)
{
	(void)state;
	expect_run("cat; echo done; echo noise >&2", 60, "done\n");
	expect_run("printf '\\none\\ntwo\\033 \\n' >&2; exit 1", 60, "one;two ");
	expect_run("exit 4", 60, "exit status 4");
	expect_run("kill -9 $$", 60, "killed by signal 9");
	expect_run("exec tail -f /dev/null", 0.01, "timed out");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(input_larger_than_the_pipes_returns_intact),
		cmocka_unit_test(lines_end_when_stdout_closes),
		cmocka_unit_test(an_unbuffered_line_leaves_the_rest_unread),
		cmocka_unit_test(input_for_a_closed_stdin_is_dropped),
		cmocka_unit_test(a_wait_ends_at_the_deadline_the_limit_or_a_stop),
		cmocka_unit_test(a_run_returns_its_output_or_the_reason_for_its_failure),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
