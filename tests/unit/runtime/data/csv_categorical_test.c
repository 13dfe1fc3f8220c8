/* Categorical and text columns of CSV files. */
#include "tests/support/unit.h"

#include "lib/base/buf.h"
#include "tests/support/format.h"

/* The columns: the number, the categories by frequency, the words of the texts by frequency. */
static void words_become_sparse_rows(void **state)
{
	static const char settings[] = "train=train.csv test=test.csv label=1 categorical=city "
				       "text=said vocabulary=3 classes=2 standardise=no";
	struct dataset train, test;
	static const uint32_t index[] = { 0, 1, 3, 4, 2, 3, 5, 0, 1 };
	static const float value[] = { 2, 1, 2, 1, 1, 1, 1, -1, 1 };

	(void)state;
	write_text("train.csv", "kind,city,age,said\n0,Rome,2,\"To be, to\"\n"
				"1,Oslo,0,to do?\n0,Rome,-1,\n");
	write_text("test.csv", "kind,city,age,said\n1,Bern,5,be-be what\n");
	train = format_read("csv", settings, DATA_TRAIN);
	test = format_read("csv", settings, DATA_TEST);
	assert_null(train.floats);
	assert_int_equal(train.shape.dim[0], 6); /* age, Rome, Oslo, to, be, do */
	assert_memory_equal(train.sparse.start, ((size_t[]){ 0, 4, 7, 9 }), 4 * sizeof(size_t));
	assert_memory_equal(train.sparse.index, index, sizeof(index));
	assert_memory_equal(train.sparse.value, value, sizeof(value));
	assert_int_equal(test.shape.dim[0], 6);
	assert_int_equal(test.sparse.start[1], 2); /* "Bern" and "what" are unseen */
	assert_string_equal(test.notes, "'test.csv': column 'city' has unseen categories in 1 of 1 "
					"samples, such as 'Bern'; they are encoded as all zeros\n");
	assert_memory_equal(test.sparse.index, ((uint32_t[]){ 0, 4 }), 2 * sizeof(uint32_t));
	assert_memory_equal(test.sparse.value, ((float[]){ 5, 2 }), 2 * sizeof(float));
	dataset_release(&train);
	dataset_release(&test);
}

static void categories_match_in_any_case_since_version_6(void **state)
{
	struct dataset test;

	(void)state;
	write_text("train.csv", "city,kind\nZürich,a\nZürich,b\nrome,a\nRome,b\n");
	write_text("test.csv", "city,kind\nZÜRICH,a\nrome,a\nROME,b\n");
	test = format_read("csv", "train=train.csv test=test.csv categorical=city", DATA_TEST);
	assert_memory_equal(test.sparse.start, ((size_t[]){ 0, 1, 2, 2 }), 4 * sizeof(size_t));
	assert_memory_equal(test.sparse.index, ((uint32_t[]){ 0, 2 }), 2 * sizeof(uint32_t));
	assert_non_null(strstr(test.notes, "in 1 of 3 samples, such as 'ROME'"));
	dataset_release(&test);
	test = format_read("csv", "train=train.csv test=test.csv categorical=city version=5",
			   DATA_TEST);
	assert_memory_equal(test.sparse.start, ((size_t[]){ 0, 0, 1, 1 }), 4 * sizeof(size_t));
	dataset_release(&test);
}

static void invalid_column_lists_are_refused(void **state)
{
	(void)state;
	format_refuses_text("csv", "rows.csv", "a,b,c\n1,x,0\n", "categorical=d",
			    "'rows.csv' has no column 'd' (3 columns)");
	format_refuses_text("csv", "rows.csv", "a,b,c\n1,x,0\n", "categorical=b text=1-2",
			    "'rows.csv': column '1-2' is listed more than once; keep it in only "
			    "one key, such as data.categorical or data.omit");
	format_refuses_text("csv", "rows.csv", "a,b,c\n1,x,0\n", "text=c",
			    "'rows.csv': column 'c' is the label, so it cannot also be listed as a "
			    "feature or omitted; check "
			    "data.label");
	format_refuses_text(
		"csv", "rows.csv", "a,b\n?!,0\n--,1\n", "text=a",
		"'rows.csv' has no features: its categorical and text columns are empty");
}

static void a_column_of_ids_is_refused_as_categories(void **state)
{
	struct part part = format_part("csv", "train=rows.csv categorical=id");
	struct buf text = { 0 };
	struct dataset train;
	struct error err;

	(void)state;
	buf_addf(&text, "id,y\n");
	for (size_t i = 0; i <= 1 << 20; i++)
		buf_addf(&text, "%zu,1\n", i);
	scratch_write("rows.csv", text.data, text.length);
	buf_release(&text);
	assert_int_equal(format_load(&part, DATA_TRAIN, &train, &err), -1);
	assert_non_null(strstr(err.text, "'rows.csv': column 'id' has too many distinct values"));
	part_release(&part);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(words_become_sparse_rows),
		cmocka_unit_test(categories_match_in_any_case_since_version_6),
		cmocka_unit_test(invalid_column_lists_are_refused),
		cmocka_unit_test(a_column_of_ids_is_refused_as_categories),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
