/* Columns of very different size earn a line, whatever the samples are kept as. */
#include "tests/support/unit.h"

#include <string.h>

#include "lib/base/buf.h"
#include "runtime/data/core/data.h"
#include "runtime/data/core/notes.h"

enum { ROWS = 200, COLUMNS = 3 };

/* A format of one option. */
struct params {
	bool standardise;
};

static const struct opt options[] = {
	{ "standardise", OPT_BOOL, offsetof(struct params, standardise), "no", "" }, { 0 }
};

static const struct data_format table = { .entry = { .name = "table", .options = options },
					  .standardises = true };
static const struct data_format plain = { .entry = { .name = "plain" } };

/* What is said of ROWS rows, of which each has these values; asks with and without zeros. */
static void assert_noted(const float *row, bool standardised, const char *said)
{
	float floats[ROWS * COLUMNS], value[ROWS * COLUMNS];
	uint32_t index[ROWS * COLUMNS];
	size_t start[ROWS + 1] = { 0 };
	struct params params = { standardised };
	const struct part formats[] = { { &table.entry, &params }, { &plain.entry, NULL } };
	struct dataset dense = { .count = ROWS,
				 .shape = { .dim = { COLUMNS }, .rank = 1 },
				 .floats = floats };
	struct dataset sparse = dense;

	for (size_t i = 0; i < ROWS; i++) {
		start[i + 1] = start[i];
		for (size_t k = 0; k < COLUMNS; k++) {
			floats[i * COLUMNS + k] = i % 2 ? -row[k] : row[k];
			if (row[k] == 0)
				continue;
			index[start[i + 1]] = (uint32_t)k;
			value[start[i + 1]++] = floats[i * COLUMNS + k];
		}
	}
	sparse.floats = NULL;
	sparse.sparse = (struct sparse_rows){ start, index, value };
	for (int i = 0; i < 4; i++) {
		struct buf notes = { 0 };

		scale_note(i % 2 ? &sparse : &dense, &formats[i / 2], &notes);
		if (!said || (standardised && i < 2))
			assert_string_equal(buf_text(&notes), "");
		else
			assert_non_null(strstr(buf_text(&notes), said));
		if (notes.length)
			assert_non_null(strstr(notes.data, i < 2 ? "set data.standardise: yes\n"
								 : "rescale the features"));
		buf_release(&notes);
	}
}

static void columns_that_differ_by_a_factor_of_a_thousand_are_said(void **state)
{
	(void)state;
	assert_noted((const float[]){ 0.5F, 1, 750 }, false, "a factor of 1500 (0.5 to 750)");
	assert_noted((const float[]){ 0.5F, 0, 750 }, false, "a factor of 1500 (0.5 to 750)");
	assert_noted((const float[]){ 1, 1, 900 }, false, NULL);
	assert_noted((const float[]){ 0, 0, 0 }, false, NULL);
	assert_noted((const float[]){ 0.5F, 1, 750 }, true, "a factor of 1500");
}

/* Of a category that one row of thousands has, the mean is tiny, and the column is no smaller. */
static void a_rare_category_is_not_small(void **state)
{
	enum { MANY = 4000 };
	static float floats[2 * MANY];
	struct dataset data = { .count = MANY,
				.shape = { .dim = { 2 }, .rank = 1 },
				.floats = floats };
	struct buf notes = { 0 };

	(void)state;
	for (size_t i = 0; i < MANY; i++)
		floats[2 * i] = 1;
	floats[2 * 7 + 1] = 1;
	scale_note(&data, &(struct part){ &plain.entry, NULL }, &notes);
	assert_int_equal(notes.length, 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(columns_that_differ_by_a_factor_of_a_thousand_are_said),
		cmocka_unit_test(a_rare_category_is_not_small),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
