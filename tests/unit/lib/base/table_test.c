/* Tables that must fit a terminal. */
/* tags: quick */
#include "tests/support/unit.h"

#include "lib/base/buf.h"
#include "lib/base/table.h"

static void expect(struct table table, const char *const *cells, const char *wanted)
{
	struct buf out = { 0 };

	table_head(&table, cells);
	table_print(&table, &out);
	assert_string_equal(buf_text(&out), wanted);
	buf_release(&out);
	table_release(&table);
}

static void columns_that_do_not_fit_continue_below_after_the_keys(void **state)
{
	static const char *const cells[] = { "run", "steps",   "accuracy", "directory", "é",
					     "7",   "97.50 %", "runs/a",   NULL };
	static const char whole[] = "run  steps  accuracy  directory\n"
				    "é        7   97.50 %  runs/a\n";

	(void)state;
	expect((struct table){ "lrrl", .keys = 1 }, cells, whole);
	expect((struct table){ "lrrl", .width = 31, .keys = 1 }, cells, whole);
	expect((struct table){ "lrrl", .width = 30, .keys = 1 }, cells,
	       "run  steps  accuracy\né        7   97.50 %\n\n"
	       "run  directory\né    runs/a\n");
	expect((struct table){ "lrrl", .width = 1, .keys = 2 }, cells,
	       "run  steps  accuracy\né        7   97.50 %\n\n"
	       "run  steps  directory\né        7  runs/a\n");
}

static void the_last_column_wraps_between_words_and_flags_stay_one_command(void **state)
{
	(void)state;
	expect((struct table){ "ll", .width = 30, .keys = 1 },
	       (const char *const[]){ "why", "the host was lost during the second epoch", "same",
				      "--set sync=bsp --set compress=int8", NULL },
	       "why   the host was lost during\n"
	       "      the second epoch\n"
	       "same  --set sync=bsp \\\n"
	       "      --set compress=int8\n");
}

static void wide_characters_take_two_columns_and_combining_marks_none(void **state)
{
	(void)state;
	expect((struct table){ .align = "ll" },
	       (const char *const[]){ "column", "a", "评论", "b", "e\u0301", "c", NULL },
	       "column  a\n评论    b\ne\u0301       c\n");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(columns_that_do_not_fit_continue_below_after_the_keys),
		cmocka_unit_test(the_last_column_wraps_between_words_and_flags_stay_one_command),
		cmocka_unit_test(wide_characters_take_two_columns_and_combining_marks_none),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
