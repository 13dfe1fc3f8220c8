/* Numbers as spreadsheets write them. */
#include "tests/support/unit.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/units.h"
#include "runtime/data/text/date.h"
#include "runtime/data/text/numeral.h"
#include "tests/support/format.h"

static bool is_read_like_strtod(const char *text)
{
	struct error err;
	double fast, slow;
	const char *end = numeral_short(text, &fast);

	assert_int_equal(units_real(&slow, text, &err), 0);
	if (end && (*end || memcmp(&fast, &slow, sizeof(fast)) != 0))
		fail_msg("'%s' is %a, not %a", text, fast, slow);
	return end;
}

/* pandas writes up to 17 digits, and numpy.savetxt 19 with an exponent. */
static void the_fast_path_rounds_like_strtod(void **state)
{
	static const char *const fast[] = { "9007199254740993",
					    "9007199254740995",
					    "4503599627370496.5",
					    "4503599627370497.5",
					    "4503599627370496.501",
					    "9999999999999999999",
					    "0.00012345678901234567",
					    "-0.0",
					    "1e22",
					    "1.5E-3",
					    ".5",
					    "5." };
	uint64_t random = 1;
	char text[64];
	double x;

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(fast); i++)
		assert_true(is_read_like_strtod(fast[i]));
	for (int i = 0; i < 100000; i++) {
		random = random * 6364136223846793005u + 1442695040888963407u;
		x = ((double)random - 9e18) * pow(10, -19 + i % 23 - 8);
		snprintf(text, sizeof(text), "%.*e", i % 19, x);
		assert_true(is_read_like_strtod(text) || fabs(x) < 1e-8);
		snprintf(text, sizeof(text), "%.*f", i % 29, x);
		is_read_like_strtod(text);
	}
	assert_null(numeral_short("18446744073709551617", &x));
	assert_null(numeral_short("1e400", &x));
	assert_string_equal(numeral_short("5eggs", &x), "eggs");
}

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

static void cells_have_currencies_and_units(void **state)
{
	static const struct {
		const char *text, *unit;
		double value;
		enum decimal decimal;
	} cases[] = {
		{ "$1,234.50", "$", 1234.5, DECIMAL_AUTO },
		{ "-$5", "$", -5, DECIMAL_AUTO },
		{ "$-5", "$", -5, DECIMAL_AUTO },
		{ "($1,200)", "$", -1200, DECIMAL_POINT },
		{ "$ (7.25)", "$", -7.25, DECIMAL_POINT },
		{ "R$ 1.234,5", "R$", 1234.5, DECIMAL_COMMA },
		{ "1\u202f234,5\u00a0\u20ac", "\u20ac", 1234.5, DECIMAL_COMMA },
		{ "EUR 12", "EUR", 12, DECIMAL_AUTO },
		{ "12EUR", "EUR", 12, DECIMAL_AUTO },
		{ "12.5 kg", "kg", 12.5, DECIMAL_AUTO },
		{ "1.5e-3 eV", "eV", 1.5e-3, DECIMAL_AUTO },
		{ "\u22124\u00b0C", "\u00b0C", -4, DECIMAL_AUTO },
		{ "80 m2", "m2", 80, DECIMAL_AUTO },
		{ "$1.5M", "$ M", 1.5, DECIMAL_AUTO },
		{ "12.5 %", "%", 12.5, DECIMAL_AUTO },
		{ "1.234", "", 1234, DECIMAL_COMMA },
		{ "(3)", "", -3, DECIMAL_AUTO },
		{ "True", "", 1, DECIMAL_AUTO },
	};
	struct error err;
	double x;

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		struct numeral_rules rules = { .decimal = cases[i].decimal };
		struct numeral_unit unit = { 0 };

		if (numeral_cell(&x, cases[i].text, &rules, &unit, &err) < 0)
			fail_msg("%s", err.text);
		assert_true(x == cases[i].value);
		assert_string_equal(unit.text, cases[i].unit);
	}
	assert_int_equal(numeral_decimal("12,5 kg"), DECIMAL_COMMA);
}

static void cells_that_are_not_in_the_columns_unit_are_refused(void **state)
{
	static const char *const cases[][3] = {
		{ "kg", "12 lb", "'12 lb' is not in 'kg'" },
		{ "kg", "12", "'12' is not in 'kg'" },
		{ "m", "12 ms", "is not in 'm'" },
		{ "$ M", "$900K", "is not in '$ M'" },
		{ "", "$5", "is not a plain number" },
		{ "$", "EUR 5", "is not in '$'" },
		{ "kg", "- kg", "is not a finite number" },
		{ "", "5k", "is not a plain number" },
		{ "", "A17", "data.na_values" },
		{ "", "unknown", "data.na_values" },
		{ "", "#tag wow!", "is not a finite number" },
		{ "", "5 ft 11", "is not a finite number" },
		{ "", "$", "is not a finite number" },
		{ "", "4 Oct 2024", "is a date" },
		{ "", "1e39", "too large for float32" },
		{ "$", "$1,234", "data.decimal" },
	};
	struct numeral_unit unit, other = numeral_unit_of("day");
	struct numeral_rules rules = { 0 };
	struct error err;
	double x;

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		unit = numeral_unit_of(cases[i][0]);
		assert_int_equal(numeral_cell(&x, cases[i][1], &rules, &unit, &err), -1);
		if (!strstr(err.text, cases[i][2]))
			fail_msg("%s", err.text);
	}
	assert_int_equal(numeral_unit_merge(&unit, &other, &err), -1);
	unit = numeral_unit_of("days");
	assert_int_equal(numeral_unit_merge(&unit, &other, &err), 0);
}

static void missing_values_match_as_text_or_number(void **state)
{
	static const char *const missing[] = { "",	  "NA",	   "\\N",      "-inf",	  "#DIV/0!",
					       "unknown", "-9999", "-9999.00", "-9999 kg" };
	char word[] = "unknown", number[] = "-9999", *const values[] = { word, number };
	struct numeral_unit unit = numeral_unit_of("kg");
	struct numeral_rules rules = { 0 };
	struct error err;
	double x;

	(void)state;
	assert_int_equal(numeral_set_na(&rules, values, 2, &err), 0);
	for (size_t i = 0; i < ARRAY_SIZE(missing); i++) {
		assert_int_equal(numeral_cell(&x, missing[i], &rules, &unit, &err), 0);
		assert_true(isnan(x));
	}
	assert_true(numeral_is_na("-9999.0", &rules));
	assert_false(numeral_is_na("9999", &rules));
	rules.legacy = true;
	assert_int_equal(numeral_cell(&x, "#tag wow!", &rules, &unit, &err), 0);
	assert_true(isnan(x));
}

static void dates_are_recognised(void **state)
{
	static const char *const dates[] = { "4 Oct 2024",
					     "04-OCT-24",
					     "Fri, October 4th, 2024",
					     "2024-10",
					     "9:30",
					     "2024-10-04T09:30:00+00:00",
					     "10/4/2024 9:30 PM",
					     "2024\u5e7410\u67084\u65e5" };
	static const char *const others[] = { "May", "4 markets", "10-20", "12.5 kg", "" };

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(dates); i++)
		if (!date_matches(dates[i]))
			fail_msg("%s", dates[i]);
	for (size_t i = 0; i < ARRAY_SIZE(others); i++)
		assert_false(date_matches(others[i]));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_fast_path_rounds_like_strtod),
		cmocka_unit_test(percentages_are_numbers),
		cmocka_unit_test(targets_of_many_magnitudes_are_noted),
		cmocka_unit_test(cells_have_currencies_and_units),
		cmocka_unit_test(cells_that_are_not_in_the_columns_unit_are_refused),
		cmocka_unit_test(missing_values_match_as_text_or_number),
		cmocka_unit_test(dates_are_recognised),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
