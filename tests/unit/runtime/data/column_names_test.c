/* Finding the columns of a table by name. */
#include "tests/support/unit.h"

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/data/schema/column_names.h"

static struct column_names sample_names(void)
{
	static const char *const texts[] = { "Region A", "x", NULL, "X", "region_a", "x", "2" };
	struct column_names names = { 0 };

	for (size_t i = 0; i < ARRAY_SIZE(texts); i++)
		column_names_add(&names, texts[i]);
	return names;
}

static void an_exact_name_precedes_other_spellings(void **state)
{
	struct column_names names = sample_names();

	(void)state;
	assert_int_equal(column_names_find(&names, "region_a"), 4);
	assert_int_equal(column_names_find(&names, "REGION.a"), 0);
	assert_int_equal(column_names_find(&names, "X"), 3);
	assert_true(column_names_find(&names, "regiona") == SIZE_MAX);
	column_names_release(&names);
}

static void duplicate_names_are_claimed_in_order(void **state)
{
	struct column_names names = sample_names();

	(void)state;
	assert_int_equal(column_names_claim(&names, "x"), 1);
	assert_int_equal(column_names_claim(&names, "x"), 5);
	assert_int_equal(column_names_claim(&names, "x"), 3);
	assert_true(column_names_claim(&names, "x") == SIZE_MAX);
	assert_int_equal(column_names_find(&names, "x"), 1);
	column_names_release(&names);
}

static void a_number_means_a_position_unless_it_is_a_name(void **state)
{
	struct column_names names = sample_names();
	struct error err;
	size_t column;

	(void)state;
	assert_int_equal(column_names_resolve(&names, "t.csv", "3", &column, &err), 0);
	assert_int_equal(column, 2);
	assert_int_equal(column_names_resolve(&names, "t.csv", "2", &column, &err), 0);
	assert_int_equal(column, 6);
	assert_int_equal(column_names_resolve(&names, "t.csv", "8", &column, &err), -1);
	assert_string_equal(err.text, "'t.csv' has no column '8' (7 columns)");
	assert_int_equal(column_names_resolve(&names, "t.csv", "regoin_a", &column, &err), -1);
	assert_string_equal(err.text, "'t.csv' has no column 'regoin_a'; did you mean 'region_a'?");
	column_names_release(&names);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_exact_name_precedes_other_spellings),
		cmocka_unit_test(duplicate_names_are_claimed_in_order),
		cmocka_unit_test(a_number_means_a_position_unless_it_is_a_name),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
