/* Which runs there are: by their directories' locks, and forgotten with their directories. */
#include "tests/support/unit.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/rundir/rundir.h"
#include "lib/rundir/runs.h"
#include "lib/system/file.h"
#include "tests/support/remove_tree.h"
#include "tests/support/scratch.h"

#define ENTRY "0123456789abcdef0123456" /* all but the last digit of a name in the registry */

/* A run directory that is known, and locked. */
static struct rundir begin(const char *path)
{
	struct rundir rundir = { 0 };
	struct error err;

	assert_int_equal(rundir_create(&rundir, path, "x", &err), 0);
	assert_int_equal(rundir_write(&rundir, "recipe.yaml", "a: b\n", 5, &err), 0);
	assert_int_equal(runs_enter(path, NULL, &err), 0);
	return rundir;
}

static void state_is(const char *word, const char *state)
{
	struct run run;
	struct error err;

	assert_int_equal(run_find(&run, word, &err), 0);
	assert_string_equal(run_state(&run), state);
	run_release(&run);
}

static void a_run_lasts_as_long_as_its_lock(void **state)
{
	struct rundir rundir = begin("one");
	struct error err;

	(void)state;
	assert_true(rundir_in_use("one"));
	state_is("one", "starting");
	rundir_release(&rundir);
	assert_false(rundir_in_use("one"));
	state_is("one", "killed");
	assert_int_equal(rundir_open(&rundir, "one", &err), 0);
	assert_int_equal(rundir_write(&rundir, RUNDIR_RESULT, "{\"state\": \"done\"}", 17, &err),
			 0);
	state_is("one", "starting"); /* what it ended with before does not count */
	rundir_release(&rundir);
	state_is("one", "done");
	assert_int_equal(file_write("one/" RUNDIR_RESULT, "{", 1, &err), 0);
	state_is("one", "killed"); /* torn */
}

static void looking_never_keeps_a_run_from_its_lock(void **state)
{
	struct rundir rundir = begin("looked-at");
	struct error err;

	(void)state;
	for (int i = 0; i < 100; i++) {
		rundir_release(&rundir);
		assert_false(rundir_in_use("looked-at"));
		assert_int_equal(rundir_open(&rundir, "looked-at", &err), 0);
	}
	rundir_release(&rundir);
}

static void names_are_found_where_they_are_unambiguous(void **state)
{
	struct rundir first = begin("here/same"), second = begin("there/same");
	struct run run;
	struct error err;

	(void)state;
	assert_int_equal(run_find(&run, "same", &err), -1);
	assert_non_null(strstr(err.text, "/here/same', '"));
	assert_int_equal(run_find(&run, "here/same", &err), 0);
	run_release(&run);
	rundir_release(&second);
	assert_int_equal(remove_tree("there", &err), 0);
	assert_int_equal(run_find(&run, "same", &err), 0);
	assert_true(run.live && run.dir[0] == '/' && strcmp(run.name, "same") == 0);
	run_release(&run);
	assert_int_equal(run_find(&run, "different", &err), -1);
	assert_int_equal(run_find(&run, "here", &err), -1);
	assert_int_equal(run_find(&run, "./nowhere", &err), -1);
	assert_string_equal(err.text, "'./nowhere' is not a run directory: it has no recipe.yaml");
	rundir_release(&first);
}

static void those_of_other_machines_and_nonsense_do_not_count(void **state)
{
	const char *elsewhere = "{\"run_dir\": \"/\", \"machine\": \"no-such-machine\"}";
	struct run *runs;
	size_t before, count;
	struct error err;

	(void)state;
	assert_int_equal(runs_list(&runs, &before, &err), 0);
	runs_free(runs, before);
	assert_int_equal(file_write("state/dstrain/runs/" ENTRY "a.json", elsewhere,
				    strlen(elsewhere), &err),
			 0);
	assert_int_equal(file_write("state/dstrain/runs/" ENTRY "b.json", "x", 1, &err), 0);
	assert_int_equal(file_write("state/dstrain/runs/" ENTRY "c.json", "{}", 2, &err), 0);
	write_text("state/dstrain/runs/notes.json", "{}");
	assert_int_equal(runs_list(&runs, &count, &err), 0);
	assert_int_equal(count, before);
	runs_free(runs, count);
	assert_true(file_exists("state/dstrain/runs/" ENTRY "a.json"));
	assert_true(file_exists("state/dstrain/runs/notes.json"));
	assert_false(file_exists("state/dstrain/runs/" ENTRY "b.json"));
	assert_false(file_exists("state/dstrain/runs/" ENTRY "c.json"));
}

/* A registry of our own. */
static int make(void **state)
{
	char *here, *path;
	int status = scratch_make(state);

	here = getcwd(NULL, 0);
	path = path_join(here, "state");
	setenv("XDG_STATE_HOME", path, 1);
	free(path);
	free(here);
	return status;
}

static void a_registry_that_cannot_be_found_or_read_is_an_error(void **state)
{
	char *usual = path_join(scratch, "state");
	struct run *runs;
	size_t count;
	struct error err;

	(void)state;
	unsetenv("HOME");
	unsetenv("XDG_STATE_HOME");
	assert_int_equal(runs_list(&runs, &count, &err), -1);
	assert_non_null(strstr(err.text, "cannot locate the list of runs"));
	setenv("XDG_STATE_HOME", scratch, 1);
	write_text("dstrain", "");
	assert_int_equal(runs_list(&runs, &count, &err), -1);
	assert_non_null(strstr(err.text, "/dstrain/runs': Not a directory"));
	setenv("XDG_STATE_HOME", usual, 1);
	free(usual);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_run_lasts_as_long_as_its_lock),
		cmocka_unit_test(looking_never_keeps_a_run_from_its_lock),
		cmocka_unit_test(names_are_found_where_they_are_unambiguous),
		cmocka_unit_test(those_of_other_machines_and_nonsense_do_not_count),
		cmocka_unit_test(a_registry_that_cannot_be_found_or_read_is_an_error),
	};

	return cmocka_run_group_tests(tests, make, scratch_remove);
}
