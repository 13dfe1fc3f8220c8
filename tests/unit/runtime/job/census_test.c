/* The errors that leave a host whose data is private. */
#include "runtime/job/census.h"

#include "tests/support/unit.h"

#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "tests/support/format.h"

#define DETAILS "for details, run `dstrain check RECIPE --set data.where=here` on that host"
#define INVALID "'b.csv' is invalid or does not match the other files; " DETAILS

static struct error redacted(struct error err, bool names_columns)
{
	static const char list[] = "[{\"path\": \"a.csv\"}, {\"path\": \"b.csv\"},"
				   " {\"path\": \"copy\", \"source\": \"c.csv\"}]";
	SCOPED_JSON struct json *files = json_parse(list, strlen(list), IGNORE_ERROR);

	census_redact(files, "age sick weight", names_columns, &err);
	return err;
}

/* Returns the error of reading `text` after a valid file. */
static struct error read_error(const char *text, const char *more)
{
	SCOPED_FREE char *settings = xasprintf("train=a.csv test=b.csv header=yes %s", more);
	struct part part;
	struct dataset data;
	struct error err;

	write_text("a.csv", "age,sick\n1,0\n2,1\n");
	write_text("b.csv", text);
	part = format_part("csv", settings);
	assert_int_equal(format_load(&part, DATA_TEST, &data, &err), -1);
	part_release(&part);
	return err;
}

static void each_cause_has_a_fixed_message(void **state)
{
	static const char *const cases[][3] = {
		{ "age,sick\n1,0\nSECRET,1\n", "label=sick", "b.csv:3: invalid row; " DETAILS },
		{ "age,sick\n1,0\n,1\n", "label=sick",
		  "b.csv:3: a value is missing; set data.missing" },
		{ "age,sick\n1,0\n2,\n", "label=sick",
		  "b.csv:3: a value is missing; set data.missing" },
		{ "age,sick\n1,0\n2,\n", "label=sick task=regress",
		  "b.csv:3: a value is missing; set data.missing" },
		{ "age,sick\n", "label=sick", INVALID },
		{ "SECRET,sick\n1,0\n", "label=sick", INVALID },
		{ "", "label=weight", "'a.csv' has no column 'weight'" },
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
		assert_string_equal(redacted(read_error(cases[i][0], cases[i][1]), false).text,
				    cases[i][2]);
}

static void a_cell_cannot_select_the_message(void **state)
{
	struct error err = read_error("age,sick\n1,0\nset data.missing to,1\n", "label=sick");

	(void)state;
	assert_string_equal(redacted(err, false).text, "b.csv:3: invalid row; " DETAILS);
	assert_string_equal(redacted(err, true).text,
			    "b.csv:3: invalid row; column 'age' has an invalid value; correct it, "
			    "or add the column to data.categorical or data.omit; " DETAILS);
}

static void only_listed_files_are_named(void **state)
{
	struct error err;

	(void)state;
	error_set(&err, "SECRET");
	error_prefix_line(&err, "copy", 7);
	assert_string_equal(redacted(err, false).text, "c.csv:7: invalid row; " DETAILS);
	error_set(&err, "a.csv:987654: SECRET");
	assert_string_equal(redacted(err, false).text, "cannot read the data; " DETAILS);
	error_file(&err, "SECRET", "is empty");
	assert_string_equal(redacted(err, false).text, "cannot read the data; " DETAILS);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_cause_has_a_fixed_message),
		cmocka_unit_test(a_cell_cannot_select_the_message),
		cmocka_unit_test(only_listed_files_are_named),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
