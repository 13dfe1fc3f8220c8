/* Copies of programs that have changed since the code snapshot. */
#include "tests/support/unit.h"

#include "runtime/job/job.h"
#include "runtime/worker/stand_in.h"
#include "tests/support/scratch.h"

static void a_program_is_restored_only_if_its_directory_remains(void **state)
{
	char directory[] = "code", word[] = "bin/train.sh";
	const struct job job = { .snapshot = "snapshot", .launch.directory = directory };
	char *argv[] = { word, NULL };
	struct stand_ins stand_ins = { 0 };
	struct error err;

	(void)state;
	assert_int_equal(dir_make("snapshot/bin", &err), 0);
	write_text("snapshot/bin/train.sh", "true\n");
	assert_int_equal(stand_ins_make(&stand_ins, argv, &job, &err), -1);
	assert_non_null(strstr(err.text, "cannot restore 'train.sh' from the code snapshot"));
	assert_ptr_equal(argv[0], word);
	assert_int_equal(dir_make("code/bin", &err), 0);
	assert_int_equal(stand_ins_make(&stand_ins, argv, &job, &err), 0);
	assert_true(strstr(argv[0], "code/bin/.dstrain-") && file_exists(argv[0]));
	stand_ins_release(&stand_ins);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_program_is_restored_only_if_its_directory_remains),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
