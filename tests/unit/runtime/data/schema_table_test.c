/* The schema of a table: its stored form, the matching of columns, and the encoding of rows. */
/* tags: quick */
#include "tests/support/unit.h"

#include <math.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/data/schema/cells.h"
#include "runtime/data/schema/schema_match.h"
#include "runtime/data/schema/schema_table.h"

static const struct opt_texts no_texts;

static void add_words(struct vocabulary *to, const char *letters)
{
	for (; *letters; letters++)
		vocabulary_add(to, letters, 1);
}

/* The inputs are x, z, the categories r and g, and the words a and b. */
static struct schema_table learned_schema(void)
{
	char *names[] = { (char[]){ "note" },	(char[]){ "x" }, (char[]){ "id" },
			  (char[]){ "colour" }, (char[]){ "y" }, (char[]){ "z" } };
	const enum cell_kind kinds[] = { CELL_TEXT,	CELL_NUMBER, CELL_OMITTED,
					 CELL_CATEGORY, CELL_LABEL,  CELL_NUMBER };
	struct column *columns = columns_new(names, ARRAY_SIZE(names));
	struct schema_table schema = { .standardises = true };
	struct vocabulary counted[3] = { 0 };

	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		columns[i].kind = kinds[i];
	schema_table_init(&schema, "train.csv", columns, ARRAY_SIZE(names));
	columns_free(columns, ARRAY_SIZE(names));
	schema_table_learn_number(&schema, 0, 10, 2, true);
	schema_table_learn_number(&schema, 1, 1, 4, true);
	add_words(&counted[1], "grr");
	add_words(&counted[2], "cbbaaa");
	schema_table_learn_words(&schema, counted, 2, 1);
	for (size_t i = 0; i < ARRAY_SIZE(counted); i++)
		vocabulary_release(&counted[i]);
	return schema;
}

static int read_text(struct schema_table *out, const char *text, struct error *err)
{
	SCOPED_JSON struct json *json = json_parse(text, strlen(text), err);

	assert_non_null(json);
	return schema_table_read(out, json, &no_texts, true, err);
}

static void print_schema(struct buf *out, const struct schema_table *schema)
{
	SCOPED_JSON struct json *json = schema_table_json(schema);

	json_print(json, 0, out);
}

static void assert_encodes_sample_row(const struct schema_table *schema)
{
	static const uint32_t words[] = { 1, VOCABULARY_NONE, 0, 1 }, index[] = { 1, 3, 4, 5 };
	static const double numbers[] = { NAN, 9 };
	static const float value[] = { 2, 1, 1, 2 };
	uint32_t categories[] = { VOCABULARY_NONE, VOCABULARY_NONE };
	struct cells cells = { numbers, 1, categories, words, ARRAY_SIZE(words) };
	SCOPED_BUF struct buf indices = { 0 };
	SCOPED_BUF struct buf values = { 0 };

	categories[schema->columns[3].slot] = 1;
	cells_encode(&cells, schema, &indices, &values);
	assert_int_equal(indices.length, sizeof(index));
	assert_memory_equal(indices.data, index, sizeof(index));
	assert_int_equal(values.length, sizeof(value));
	assert_memory_equal(values.data, value, sizeof(value));
}

static void a_stored_schema_encodes_rows_like_the_learned_one(void **state)
{
	struct schema_table learned = learned_schema(), stored;
	SCOPED_BUF struct buf first = { 0 };
	SCOPED_BUF struct buf second = { 0 };
	struct error err;

	(void)state;
	print_schema(&first, &learned);
	assert_int_equal(read_text(&stored, first.data, &err), 0);
	print_schema(&second, &stored);
	assert_string_equal(second.data, first.data);
	assert_int_equal(schema_table_inputs(&stored), 6);
	assert_encodes_sample_row(&learned);
	assert_encodes_sample_row(&stored);
	schema_table_release(&learned);
	schema_table_release(&stored);
}

static void dense_rows_keep_their_zeros(void **state)
{
	static const double numbers[] = { 3, -1, NAN, -1 };
	static const float expected[] = { 0, 7 };
	struct cells cells = { .numbers = numbers, .stride = 2 };
	struct schema_table schema;
	SCOPED_BUF struct buf indices = { 0 };
	SCOPED_BUF struct buf values = { 0 };
	struct error err;

	(void)state;
	assert_int_equal(read_text(&schema,
				   "{\"label\": {\"column\": 3}, \"inputs\": [{\"column\": 1, "
				   "\"shift\": 3, \"scale\": 2}, {\"column\": 2, \"missing\": 7}]}",
				   &err),
			 0);
	assert_int_equal(schema.width, 3);
	cells_encode(&cells, &schema, &indices, &values);
	assert_int_equal(indices.length, 0);
	assert_int_equal(values.length, sizeof(expected));
	assert_memory_equal(values.data, expected, sizeof(expected));
	schema_table_release(&schema);
}

static void inputs_without_a_header_may_have_only_the_features(void **state)
{
	struct schema_table schema = learned_schema();
	struct schema_match match = { &schema, "new.csv", columns_new(NULL, 4), 4 };
	struct error err;
	bool labelled;

	(void)state;
	assert_int_equal(schema_match_inputs(&match, &labelled, &err), 0);
	assert_false(labelled);
	assert_int_equal(match.columns[2].kind, CELL_CATEGORY);
	assert_int_equal(match.columns[3].slot, 1);
	columns_free(match.columns, match.width);
	schema_table_release(&schema);
}

static void an_early_schema_without_positions_needs_a_header(void **state)
{
	char *names[] = { (char[]){ "other" }, (char[]){ "X" } };
	struct schema_table schema;
	struct schema_match named = { &schema, "new.csv", columns_new(names, 2), 2 };
	struct schema_match bare = { &schema, "new.csv", columns_new(NULL, 2), 2 };
	struct error err;
	bool labelled;

	(void)state;
	assert_int_equal(
		read_text(&schema,
			  "{\"label\": {\"column\": \"y\"}, \"inputs\": [{\"column\": \"x\"}]}",
			  &err),
		0);
	assert_int_equal(schema_match_inputs(&named, &labelled, &err), 0);
	assert_int_equal(named.columns[0].kind, CELL_OMITTED);
	assert_int_equal(named.columns[1].kind, CELL_NUMBER);
	assert_int_equal(schema_match_inputs(&bare, &labelled, &err), -1);
	assert_non_null(strstr(err.text, "has no header"));
	columns_free(named.columns, named.width);
	columns_free(bare.columns, bare.width);
	schema_table_release(&schema);
}

static void a_schema_with_a_repeated_word_or_no_inputs_is_refused(void **state)
{
	static const char *const texts[] = {
		"{\"inputs\": [{\"column\": 1, \"word\": \"a\"}, {\"column\": 1, \"word\": "
		"\"a\"}]}",
		"{\"label\": {\"column\": 99999999999}, \"inputs\": []}",
	};
	struct schema_table schema;
	struct error err;

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		assert_int_equal(read_text(&schema, texts[i], &err), -1);
		assert_non_null(strstr(err.text, "corrupt"));
		schema_table_release(&schema);
	}
}

static void columns_that_are_matched_by_position_must_not_have_moved(void **state)
{
	char age[] = "age", size[] = "size";
	struct column trained[] = { { .name = age, .kind = CELL_NUMBER },
				    { .name = size, .kind = CELL_NUMBER } };
	struct column swapped[] = { { .name = size }, { .name = age } };
	struct schema_table schema = { .path = "train.csv", .columns = trained, .width = 2 };
	struct schema_match match = {
		.schema = &schema, .path = "new.csv", .columns = trained, .width = 2
	};
	struct error err;

	(void)state;
	assert_int_equal(schema_match_check_order(&match, &err), 0);
	match.columns = swapped;
	assert_int_equal(schema_match_check_order(&match, &err), -1);
	assert_string_equal(err.text, "'new.csv': column 1 is 'size', but the model expects 'age'");
	swapped[0].name = swapped[1].name = NULL;
	assert_int_equal(schema_match_check_order(&match, &err), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_stored_schema_encodes_rows_like_the_learned_one),
		cmocka_unit_test(dense_rows_keep_their_zeros),
		cmocka_unit_test(inputs_without_a_header_may_have_only_the_features),
		cmocka_unit_test(an_early_schema_without_positions_needs_a_header),
		cmocka_unit_test(a_schema_with_a_repeated_word_or_no_inputs_is_refused),
		cmocka_unit_test(columns_that_are_matched_by_position_must_not_have_moved),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
