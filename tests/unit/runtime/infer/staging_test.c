/* An export replaces nothing but an earlier export. */
#include "tests/support/unit.h"

#include <sys/stat.h>

#include "lib/base/error.h"
#include "lib/system/file.h"
#include "runtime/infer/staging.h"
#include "tests/support/scratch.h"

static const char *const names[] = { "weights", NULL };

static void refuses(const char *target, const char *message)
{
	struct staging staging;
	struct error err;

	assert_int_equal(staging_begin(&staging, target, names, &err), -1);
	if (!strstr(err.text, message))
		fail_msg("'%s' is not in '%s'", message, err.text);
	staging_release(&staging);
}

static void the_working_directory_is_refused(void **state)
{
	(void)state;
	refuses(".", "'.' is the working directory; pass a new folder to -o");
}

static void only_one_export_writes_a_folder_at_a_time(void **state)
{
	struct staging first;
	struct error err;

	(void)state;
	assert_int_equal(staging_begin(&first, "busy", names, &err), 0);
	write_text("busy" FILE_TEMPORARY "/weights", "1");
	refuses("busy", "another export to 'busy' is in progress");
	assert_int_equal(staging_commit(&first, &err), 0);
	assert_true(file_exists("busy/weights"));
	staging_release(&first);
}

static void a_folder_that_appears_during_the_export_is_kept(void **state)
{
	struct staging staging;
	struct error err;

	(void)state;
	assert_int_equal(staging_begin(&staging, "late", names, &err), 0);
	assert_int_equal(mkdir("late", 0777), 0);
	write_text("late/notes", "mine");
	assert_int_equal(staging_commit(&staging, &err), -1);
	assert_string_equal(err.text,
			    "'late' exists and is not an earlier export; pass a new folder to -o");
	staging_release(&staging);
	assert_true(file_exists("late/notes"));
	assert_false(file_exists("late" FILE_TEMPORARY));
}

static void a_foreign_folder_with_the_temporary_name_is_kept(void **state)
{
	(void)state;
	assert_int_equal(mkdir("taken" FILE_TEMPORARY, 0777), 0);
	write_text("taken" FILE_TEMPORARY "/weights", "mine");
	refuses("taken", "taken" FILE_TEMPORARY);
	assert_true(file_exists("taken" FILE_TEMPORARY "/weights"));
}

static void a_file_that_is_added_to_the_temporary_folder_is_kept(void **state)
{
	struct staging staging;
	struct error err;

	(void)state;
	assert_int_equal(staging_begin(&staging, "given-up", names, &err), 0);
	write_text("given-up" FILE_TEMPORARY "/notes", "mine");
	staging_release(&staging);
	assert_true(file_exists("given-up" FILE_TEMPORARY "/notes"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_working_directory_is_refused),
		cmocka_unit_test(only_one_export_writes_a_folder_at_a_time),
		cmocka_unit_test(a_folder_that_appears_during_the_export_is_kept),
		cmocka_unit_test(a_foreign_folder_with_the_temporary_name_is_kept),
		cmocka_unit_test(a_file_that_is_added_to_the_temporary_folder_is_kept),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
