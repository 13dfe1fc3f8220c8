/* A host's copy of the program's directory, in a damaged cache. */
#include "tests/support/unit.h"

#include "lib/protocol/control.h"
#include "runtime/agent/work_copy.h"
#include "tests/support/scratch.h"

static void a_work_copy_that_cannot_be_locked_is_not_updated(void **state)
{
	char cache[] = "cache", work[] = "id";
	const struct control_plan plan = { .cache_dir = cache, .work = work };
	struct error err;

	(void)state;
	write_text("cache", "");
	assert_null(work_copy_update(&plan, "program", &err));
	assert_non_null(strstr(err.text, "'cache"));
	assert_int_equal(unlink("cache"), 0);
	assert_int_equal(dir_make("cache/work/id.lock", &err), 0);
	assert_null(work_copy_update(&plan, "program", &err));
	assert_non_null(strstr(err.text, "cannot write 'cache/work/id.lock'"));
	assert_false(file_exists("cache/work/id"));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_work_copy_that_cannot_be_locked_is_not_updated),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
