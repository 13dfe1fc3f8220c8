/* Writes that wait for the disk. */
#include "lib/system/backlog.h"

#include <signal.h>
#include <sys/resource.h>

#include "tests/support/unit.h"

#include "lib/base/buf.h"
#include "lib/base/scoped.h"
#include "tests/support/scratch.h"

static void limit_file_size(rlim_t bytes)
{
	struct rlimit limit;

	signal(SIGXFSZ, SIG_IGN);
	assert_int_equal(getrlimit(RLIMIT_FSIZE, &limit), 0);
	limit.rlim_cur = bytes == RLIM_INFINITY ? limit.rlim_max : bytes;
	assert_int_equal(setrlimit(RLIMIT_FSIZE, &limit), 0);
}

static void assert_holds(const char *path, const char *text)
{
	SCOPED_BUF struct buf found = { 0 };
	struct error err;

	assert_int_equal(file_read(&found, path, 1000, &err), 0);
	assert_string_equal(buf_text(&found), text);
}

static void rows_are_written_whole_and_in_order(void **state)
{
	struct error err;

	(void)state;
	limit_file_size(6);
	backlog_append("rows", BACKLOG_STEP, "one\n", 4);
	backlog_append("rows", BACKLOG_STEP, "two\n", 4);
	backlog_close("rows", NULL);
	backlog_append("rows", BACKLOG_STEP, "3\n", 2);
	limit_file_size(RLIM_INFINITY);
	assert_holds("rows", "one\n");
	assert_false(backlog_retry(&err));
	assert_holds("rows", "one\ntwo\n3\n");
}

static void a_record_is_retried_only_during_training(void **state)
{
	struct error err;
	int before, during;

	(void)state;
	limit_file_size(2);
	before = backlog_replace("record", "first", 5, &err);
	backlog_begin();
	backlog_replace("record", "second", 6, &err);
	during = backlog_replace("record", "third", 5, &err);
	limit_file_size(RLIM_INFINITY);
	assert_int_equal(before, -1);
	assert_int_equal(during, 0);
	backlog_end();
	assert_holds("record", "third");
}

static void a_size_limit_drops_all_but_records(void **state)
{
	(void)state;
	backlog_limit(6);
	backlog_append("limited", BACKLOG_STEP, "one\n", 4);
	backlog_append("limited", BACKLOG_STEP, "two\n", 4);
	backlog_append("limited", BACKLOG_RECORD, "eval\n", 5);
	backlog_append("limited", BACKLOG_LOG, "3\n", 2);
	backlog_limit(0);
	assert_holds("limited", "one\neval\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(rows_are_written_whole_and_in_order),
		cmocka_unit_test(a_record_is_retried_only_during_training),
		cmocka_unit_test(a_size_limit_drops_all_but_records),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
