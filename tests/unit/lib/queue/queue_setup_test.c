/* Queue setup with invalid limits and inaccessible files. */
#include "tests/support/unit.h"

#include <sys/resource.h>

#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/queue/journal.h"
#include "lib/queue/process_limits.h"
#include "lib/queue/queue_lock.h"
#include "lib/system/log.h"
#include "tests/support/scratch.h"

static char logged[1024];

static void keep_log(const char *text)
{
	snprintf(logged, sizeof(logged), "%s", text);
}

/* Not even root may have an unlimited number of open files. */
static void a_limit_that_cannot_be_raised_becomes_the_hard_limit(void **state)
{
	SCOPED_JSON struct json *limits = json_object_new();
	struct rlimit before, after;

	(void)state;
	json_add_real(limits, "nice", getpriority(PRIO_PROCESS, 0));
	json_add(limits, "RLIMIT_NOFILE", json_object_new());
	assert_int_equal(getrlimit(RLIMIT_NOFILE, &before), 0);
	before.rlim_cur = 64;
	assert_int_equal(setrlimit(RLIMIT_NOFILE, &before), 0);
	log_also(keep_log);
	process_limits_apply(limits);
	log_also(NULL);
	assert_non_null(strstr(logged, "cannot raise RLIMIT_NOFILE for the job"));
	assert_int_equal(getrlimit(RLIMIT_NOFILE, &after), 0);
	assert_int_equal(after.rlim_cur, before.rlim_max);
}

static void a_queue_needs_a_state_directory(void **state)
{
	struct journal journal;
	struct error err;

	(void)state;
	unsetenv("HOME");
	unsetenv("XDG_STATE_HOME");
	assert_int_equal(journal_open(&journal, &err), -1);
	assert_non_null(strstr(err.text, "cannot locate the queue directory; set XDG_STATE_HOME"));
}

static void a_journal_that_cannot_be_written_is_named(void **state)
{
	SCOPED_JSON struct json *event = journal_event("added", 1);
	struct journal journal;
	struct error err;

	(void)state;
	setenv("XDG_STATE_HOME", scratch, 1);
	assert_int_equal(dir_make("dstrain/queue/" JOURNAL_FILE, &err), 0);
	assert_int_equal(journal_open(&journal, &err), 0);
	assert_int_equal(journal_add(&journal, event, &err), -1);
	assert_non_null(strstr(err.text, JOURNAL_FILE));
	journal_release(&journal);
}

static void a_lock_in_a_removed_directory_is_an_error(void **state)
{
	(void)state;
	log_also(keep_log);
	assert_null(queue_lock_take("removed/" QUEUE_JOB_LOCK, 0));
	log_also(NULL);
	assert_non_null(strstr(logged, "removed/" QUEUE_JOB_LOCK));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_limit_that_cannot_be_raised_becomes_the_hard_limit),
		cmocka_unit_test(a_queue_needs_a_state_directory),
		cmocka_unit_test(a_journal_that_cannot_be_written_is_named),
		cmocka_unit_test(a_lock_in_a_removed_directory_is_an_error),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
