/* A run's records of its working directories on the hosts. */
#include "tests/support/unit.h"

#include "lib/provision/connection/workdir.h"
#include "lib/rundir/layout.h"
#include "lib/system/log.h"
#include "tests/support/scratch.h"

static char logged[1024];

static void keep_log(const char *text)
{
	snprintf(logged, sizeof(logged), "%s", text);
}

static struct error err;

static void an_id_that_cannot_be_read_or_written_is_named(void **state)
{
	struct workdir workdir = { 0 };

	(void)state;
	assert_int_equal(dir_make("damaged/" RUNDIR_WORK "/id", &err), 0);
	for (int resumes = 0; resumes < 2; resumes++) {
		err.text[0] = '\0';
		assert_int_equal(workdir_open(&workdir, "damaged", resumes, &err), -1);
		assert_non_null(strstr(err.text, "damaged/" RUNDIR_WORK "/id"));
		assert_string_equal(workdir.id, "");
	}
}

static void a_host_that_cannot_be_recorded_counts_as_new(void **state)
{
	struct workdir workdir;

	(void)state;
	assert_int_equal(workdir_open(&workdir, "run", false, &err), 0);
	assert_int_equal(dir_make("run/" RUNDIR_WORK "/h2.path", &err), 0);
	workdir_record(&workdir, "h1", "/cache/one");
	workdir_record(&workdir, "h2", "/cache/two");
	workdir_release(&workdir);
	assert_int_equal(workdir_open(&workdir, "run", true, &err), 0);
	assert_true(workdir_was_on(&workdir, "h1"));
	assert_false(workdir_was_on(&workdir, "h2"));
	log_also(keep_log);
	workdir_warn_missing(&workdir, "h2", "/cache/two", false);
	log_also(NULL);
	assert_non_null(strstr(logged, "previous directory: '/cache/one' on h1"));
	workdir_release(&workdir);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_id_that_cannot_be_read_or_written_is_named),
		cmocka_unit_test(a_host_that_cannot_be_recorded_counts_as_new),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
