/* Tables that span many slices, and rows whose fate is known only at the end of the file. */
/* tags: threads */
#include "tests/support/unit.h"

#include <math.h>
#include <string.h>

#include "lib/base/buf.h"
#include "runtime/data/core/holdout.h"
#include "tests/support/format.h"

enum { ROWS = 6000, PADDING = 500 }; /* three slices */

/* The omitted first column makes the file large at little cost. */
static void add_row(struct buf *text, const char *cells)
{
	buf_addf(text, "p%0*d,%s\n", PADDING, 0, cells);
}

static void write_table(struct buf *text)
{
	scratch_write("rows.csv", text->data, text->length);
	buf_release(text);
}

/* Writes `usual` in every row but one. */
static void write_odd_row(const char *usual, size_t row, const char *odd)
{
	struct buf text = { 0 };

	buf_addf(&text, "pad,a,y\n");
	for (size_t i = 0; i < ROWS; i++)
		add_row(&text, i == row ? odd : usual);
	write_table(&text);
}

static void assert_note(const struct dataset *dataset, const char *note)
{
	if (!dataset->notes || !strstr(dataset->notes, note))
		fail_msg("not '%s', but: %s", note, dataset->notes);
}

/* Short decimals in the first slice, 17 digits later, and some missing values. */
static double number_of(size_t row)
{
	return row % 7 == 3 ? NAN : row < ROWS / 3 ? (double)row / 100 : sin((double)row);
}

static void write_numbers(void)
{
	struct buf text = { 0 };
	char cells[80];

	buf_addf(&text, "pad,a,town,said,y\n");
	for (size_t i = 0; i < ROWS; i++) {
		snprintf(cells, sizeof(cells), "%.17g,t%zu,%s,%zu", number_of(i),
			 (size_t)sqrt((double)i / 700), i % 2 ? "go on Go" : "", i % 3);
		add_row(&text, cells);
	}
	write_table(&text);
}

static void statistics_are_summed_in_the_order_of_the_rows(void **state)
{
	bool *held = holdout_choose(ROWS, 0.25, 1, NULL, 0);
	double mean = 0, squares = 0, known = 0;
	struct dataset splits[2];
	size_t next[2] = { 0 };

	(void)state;
	write_numbers();
	for (enum data_part part = DATA_TRAIN; part <= DATA_TEST; part++)
		splits[part] = format_read("csv",
					   "train=rows.csv test_share=0.25 missing=mean omit=pad "
					   "categorical=town text=said",
					   part);
	for (size_t i = 0; i < ROWS; i++)
		if (!held[i] && !isnan(number_of(i))) {
			mean += number_of(i);
			known++;
		}
	mean /= known;
	for (size_t i = 0; i < ROWS; i++)
		if (!held[i] && !isnan(number_of(i)))
			squares += pow(number_of(i) - mean, 2);
	for (size_t i = 0; i < ROWS; i++) {
		const struct sparse_rows *rows = &splits[held[i]].sparse;
		size_t sample = next[held[i]]++;
		float found[6] = { 0 },
		      wanted[6] = { [4] = (float)(i % 2 * 2), [5] = (float)(i % 2) };

		if (!isnan(number_of(i)))
			wanted[0] = (float)((number_of(i) - mean) / sqrt(squares / (ROWS * 0.75)));
		wanted[3 - (size_t)sqrt((double)i / 700)] = 1; /* later towns are more frequent */
		for (size_t k = rows->start[sample]; k < rows->start[sample + 1]; k++)
			found[rows->index[k]] = rows->value[k];
		assert_memory_equal(found, wanted, sizeof(found));
		assert_int_equal(splits[held[i]].targets[sample], i % 3);
	}
	for (size_t i = 0; i < 2; i++) {
		assert_int_equal(splits[i].count, next[i]);
		dataset_release(&splits[i]);
	}
	free(held);
}

static void stored_numbers_are_exact(void **state)
{
	static const float wanted[] = { -0.0f, 2147483647.0f, 1e-9f, 0, -2147483648.0f, 2.5f };
	struct dataset dataset = format_read_text("csv", "rows.csv",
						  "-0.00,2147483647,1e-9,0\n0,-2147483648,2.5,1\n",
						  "standardise=no");

	(void)state;
	assert_memory_equal(dataset.floats, wanted, sizeof(wanted));
	dataset_release(&dataset);
}

static void earlier_slices_settle_units_and_decimals(void **state)
{
	struct buf text = { 0 };
	struct dataset dataset;

	(void)state;
	buf_addf(&text, "pad,a,y\n");
	for (size_t i = 0; i < ROWS; i++)
		add_row(&text, i == 500	  ? "0.5,2"
			       : i < 500  ? "7,\"1,000\""
			       : i < 2500 ? "7,2"
					  : "\"1,250\",2");
	write_table(&text);
	dataset = format_read("csv", "train=rows.csv omit=pad standardise=no task=regress",
			      DATA_TRAIN);
	assert_true(dataset.floats[ROWS - 1] == 1250 && dataset.targets[0] == 1000);
	dataset_release(&dataset);
	buf_addf(&text, "pad,a,y\n");
	for (size_t i = 0; i < ROWS; i++)
		add_row(&text, i == 0 ? "5%,1" : i < 3000 ? ",0" : "0.05,1");
	write_table(&text);
	format_refuses("csv", "train=rows.csv omit=pad missing=mean", DATA_TRAIN,
		       "rows.csv:3002: column 'a': '0.05' has no percent sign, unlike other values "
		       "of this column or of the training data");
}

static void late_rows_are_reported_with_their_lines(void **state)
{
	struct dataset dataset;

	(void)state;
	write_odd_row("2,1", 5000, "2,0.5");
	format_refuses("csv", "train=rows.csv omit=pad", DATA_TRAIN,
		       "rows.csv:5002: column 'y': label '0.5' is not an integer; for regression "
		       "set data.task: regress");
	write_odd_row("2,1", 5000, ",1");
	format_refuses("csv", "train=rows.csv omit=pad", DATA_TRAIN,
		       "'rows.csv': column 'a' is missing 1 of 6000 values (first on line 5002); "
		       "set data.missing to mean or drop");
	write_odd_row("2,1", ROWS - 1, "11998,Total");
	dataset = format_read("csv", "train=rows.csv omit=pad task=regress", DATA_TRAIN);
	assert_int_equal(dataset.count, ROWS - 1);
	assert_note(&dataset, "ignoring line 6001, which looks like a row of totals");
	dataset_release(&dataset);
}

static void rows_without_a_label_are_dropped(void **state)
{
	static const char *const cases[][2] = {
		{ "a,y\n1,0\n9,NA\n2,1\n", "task=regress" },
		{ "a,y\n1,0\n9,NA\n2,1\n", "" },
		{ "a,y\n1,0\n9,NA\n2,1\n", "classes=2" },
		{ "a,y\n1,no\n9,\n2,yes\n", "" },
		{ "a,y\n1,no\n9,NA\n2,yes\n", "na_values=NA" },
		{ "a,y\n1,0\n9,-99.0\n2,1\n", "na_values=-99 task=regress" },
	};

	(void)state;
	for (size_t i = 0; i < 2 * ARRAY_SIZE(cases); i++) {
		char *more = xasprintf("standardise=no missing=%s %s", i % 2 ? "mean" : "drop",
				       cases[i / 2][1]);
		struct dataset dataset = format_read_text("csv", "rows.csv", cases[i / 2][0], more);

		assert_int_equal(dataset.count, 2);
		assert_memory_equal(dataset.floats, ((float[]){ 1, 2 }), 2 * sizeof(float));
		assert_memory_equal(dataset.targets, ((float[]){ 0, 1 }), 2 * sizeof(float));
		assert_note(&dataset, "dropped 1 of 3 rows with a missing");
		dataset_release(&dataset);
		free(more);
	}
	format_refuses_text("csv", "rows.csv", "a,y\n1,\n2,\n", "missing=mean",
			    "'rows.csv': no row has a label; check data.label");
}

static void a_preview_reads_a_sample(void **state)
{
	struct part part = format_part("csv", "train=rows.csv omit=pad");
	struct buf text = { 0 };
	struct dataset train;
	struct error err;

	(void)state;
	buf_addf(&text, "pad,a,y\n");
	for (size_t i = 0; i < 7 * ROWS; i++)
		add_row(&text, i < 6 * ROWS ? "1,early" : "2,late");
	write_table(&text);
	assert_int_equal(
		PART_AS(&part, struct data_format)->preview(part.params, DATA_TRAIN, &train, &err),
		0);
	assert_in_range(train.count, ROWS, 4 * ROWS);
	assert_int_equal(train.classes, 2);
	dataset_release(&train);
	part_release(&part);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(statistics_are_summed_in_the_order_of_the_rows),
		cmocka_unit_test(stored_numbers_are_exact),
		cmocka_unit_test(earlier_slices_settle_units_and_decimals),
		cmocka_unit_test(late_rows_are_reported_with_their_lines),
		cmocka_unit_test(rows_without_a_label_are_dropped),
		cmocka_unit_test(a_preview_reads_a_sample),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
