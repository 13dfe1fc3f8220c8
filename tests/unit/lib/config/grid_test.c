/* Combinations of settings. */
/* tags: quick */
#include "tests/support/unit.h"

#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/config/grid.h"

static void assert_name(const struct settings *grid, size_t i, const char *expected)
{
	char *name = grid_name(grid, i);

	assert_string_equal(name, expected);
	free(name);
}

static void lists_are_values_and_commas_separate_only_where_they_may(void **state)
{
	struct settings grid = { 0 };
	struct error err;

	(void)state;
	assert_int_equal(grid_add(&grid, "train.optimizer.lr=0.1,3e-2", true, &err), 0);
	assert_int_equal(grid_add(&grid, "hosts=a:4,b:4", false, &err), 0);
	assert_int_equal(grid_add(&grid, "model.hidden=[64,32],[64]", false, &err), 0);
	assert_int_equal(grid_add(&grid, "data.train=[a,b]", false, &err), 0);
	assert_int_equal(grid_count(&grid), 4);
	assert_string_equal(grid_value(&grid, 0, 1), "0.1");
	assert_string_equal(grid_value(&grid, 0, 2), "3e-2");
	assert_string_equal(grid_value(&grid, 1, 3), "a:4,b:4");
	assert_string_equal(grid_value(&grid, 2, 2), "[64,32]");
	assert_string_equal(grid_value(&grid, 2, 3), "64");
	assert_string_equal(grid_value(&grid, 3, 3), "[a,b]");
	assert_name(&grid, 0, "lr=0.1,hidden=64-32");
	assert_name(&grid, 3, "lr=3e-2,hidden=64");
	assert_int_equal(grid_add(&grid, "hosts=c", false, &err), -1);
	assert_int_equal(grid_add(&grid, "train.batch=64,", true, &err), -1);
	assert_int_equal(grid_add(&grid, "seed=", true, &err), -1);
	settings_release(&grid);
}

static void a_quoted_bracket_does_not_end_a_list(void **state)
{
	struct settings grid = { 0 };
	struct error err;

	(void)state;
	assert_int_equal(grid_add(&grid, "data.train=['a],b',c],[d,e]", false, &err), 0);
	assert_int_equal(grid_count(&grid), 2);
	assert_string_equal(grid_value(&grid, 0, 0), "['a],b',c]");
	assert_string_equal(grid_value(&grid, 0, 1), "[d,e]");
	settings_release(&grid);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(lists_are_values_and_commas_separate_only_where_they_may),
		cmocka_unit_test(a_quoted_bracket_does_not_end_a_list),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
