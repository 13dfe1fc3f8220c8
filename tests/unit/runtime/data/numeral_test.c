/* Numbers as spreadsheets write them. */
#include "tests/support/unit.h"

#include <string.h>

#include "lib/base/buf.h"
#include "runtime/data/text/numeral.h"
#include "tests/support/format.h"

static void percentages_are_numbers(void **state)
{
	static const char *const texts[] = { "12.5%", "12.5 %", "12,5%" };
	struct error err;
	double x;

	(void)state;
	for (size_t i = 0; i < 3; i++) {
		assert_int_equal(
			numeral_read(&x, texts[i], i < 2 ? DECIMAL_POINT : DECIMAL_COMMA, &err), 0);
		assert_true(x == 12.5);
	}
	assert_int_equal(numeral_read(&x, "%", DECIMAL_POINT, &err), -1);
	format_refuses_text("csv", "rows.csv", "50%,1\n0.5,0\n", "",
			    "rows.csv:2: column 1: '0.5' has no percent sign, unlike other values "
			    "of this column or of the training data");
}

static void targets_of_many_magnitudes_are_noted(void **state)
{
	struct dataset dataset;
	struct buf text = { 0 };

	(void)state;
	for (int i = 0; i < 20; i++)
		buf_addf(&text, "%d,%de%d\n", i % 7, i + 1, i % 6);
	dataset = format_read_text("csv", "rows.csv", buf_text(&text), "task=regress");
	assert_non_null(strstr(dataset.notes, "the target, column 2, is heavily skewed (1 to "));
	dataset_release(&dataset);
	buf_release(&text);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(percentages_are_numbers),
		cmocka_unit_test(targets_of_many_magnitudes_are_noted),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
