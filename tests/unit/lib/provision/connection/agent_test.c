/* The protocol with an agent, which a shell script plays here. */
#include "tests/support/unit.h"

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/protocol/service.h"
#include "lib/provision/connection/agent.h"
#include "lib/system/clock.h"

#define GREET "echo; echo " SERVICE_GREETING "; "

/* Expects the member "word" of the reply to {"word": "ping"}, or else the error. */
static void expect_call(const char *script, const char *expected)
{
	char shell[] = "/bin/sh", flag[] = "-c";
	SCOPED_FREE char *copy = xstrdup(script);
	SCOPED_JSON struct json *request = json_object_new();
	SCOPED_JSON struct json *reply = NULL;
	struct agent agent = { .host = "h" };
	struct error err;

	assert_int_equal(process_start(&agent.child.process, (char *[]){ shell, flag, copy, NULL },
				       NULL, &err),
			 0);
	json_add_text(request, "word", "ping");
	reply = agent_call(&agent, request, clock_now() + 60, &err);
	assert_string_equal(reply ? json_get_text(reply, "word") : err.text, expected);
	agent_release(&agent);
}

static void a_login_banner_is_skipped_even_if_it_is_json(void **state)
{
	(void)state;
	expect_call("echo '{\"word\": \"banner\"}'; echo noise >&2; printf welcome; " GREET "cat",
		    "ping");
}

static void progress_and_stray_lines_are_no_replies(void **state)
{
	(void)state;
	expect_call(GREET "echo '{\"" SERVICE_STATUS "\": \"100 \"}'; echo '[1] done'; cat",
		    "ping");
	expect_call(GREET "echo '{not JSON'; cat", "ping");
}

static void stderr_is_quoted_only_before_the_greeting(void **state)
{
	(void)state;
	expect_call("echo 'Permission denied' >&2",
		    "dstrain exited or the connection was lost: Permission denied");
	expect_call(GREET "echo 'a private row' >&2", "dstrain exited or the connection was lost");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_login_banner_is_skipped_even_if_it_is_json),
		cmocka_unit_test(progress_and_stray_lines_are_no_replies),
		cmocka_unit_test(stderr_is_quoted_only_before_the_greeting),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
