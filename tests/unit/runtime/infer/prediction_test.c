/* Predictions as lines of text, in CSV and JSON. */
#include "runtime/data/table/syntax/csv_writer.h"
#include "tests/support/unit.h"

#include <math.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "runtime/infer/prediction.h"

/* The line for one sample; `label` is that of a schema. */
static void assert_line(struct prediction_format format, const char *label, const float *outputs,
			size_t count, const char *expected)
{
	struct buf line = { 0 };
	struct error err;
	struct json *json = json_parse(label, strlen(label), &err);

	format.writer = &(struct csv_writer){ .raw = format.json };
	prediction_format_init(&format, json);
	assert_true(prediction_add(&format, "", 0, outputs, count, &line));
	assert_string_equal(buf_text(&line), expected);
	buf_release(&line);
	prediction_format_release(&format);
	json_free(json);
}

static void probabilities_are_those_of_softmax_and_the_logistic_function(void **state)
{
	const float even[] = { 0, 0, logf(2) }, sure[] = { -20, 20 }, one[] = { logf(3) };
	const struct prediction_format csv = { .all = true }, json = { .json = true, .all = true };

	(void)state;
	assert_line(csv, "{\"classes\":[\"a\",\"b\",\"c,d\"]}", even, 3,
		    "\"c,d\",0.5,0.25,0.25,0.5\n");
	assert_line(csv, "{\"classes\":[\"no\",\"yes\"]}", one, 1, "yes,0.75,0.25,0.75\n");
	assert_line(csv, "{\"classes\":[-1.0,1.0]}", sure, 2, "1,1,4.248e-18,1\n");
	assert_line(json, "{\"classes\":[0.0,1.0]}", one, 1,
		    "{\"prediction\": 1, \"probability\": 0.75, "
		    "\"probabilities\": {\"0\": 0.25, \"1\": 0.75}}\n");
}

static void margins_are_distances(void **state)
{
	const float many[] = { 1, 4, 2.5F }, one[] = { -0.5F };
	const struct prediction_format csv = { .margins = true };

	(void)state;
	assert_line(csv, "{\"classes\":[\"a\",\"b\",\"c\"]}", many, 3, "b,1.5\n");
	assert_line(csv, "{\"classes\":[\"a\",\"b\"]}", one, 1, "a,0.5\n");
}

static void values_have_the_unit_of_the_label(void **state)
{
	const float z[] = { 1.5F };

	(void)state;
	assert_line((struct prediction_format){ 0 }, "{\"shift\":300000.0,\"scale\":100000.0}", z,
		    1, "450000\n");
	assert_line((struct prediction_format){ 0 }, "{\"shift\":3e7,\"scale\":1.0}", z, 1,
		    "30000001.5\n");
	assert_line((struct prediction_format){ .json = true }, "{}", z, 1,
		    "{\"prediction\": 1.5}\n");
}

static void an_infinite_output_is_no_answer(void **state)
{
	struct prediction_format format = { 0 };
	struct buf line = { 0 };

	(void)state;
	assert_false(prediction_add(&format, "", 0, (float[]){ INFINITY }, 1, &line));
	assert_false(prediction_add(&format, "", 0, (float[]){ NAN }, 1, &line));
	assert_int_equal(line.length, 0);
}

static void quotes_in_a_cell_are_doubled(void **state)
{
	struct csv_writer writer = { 0 };
	struct buf cell = { 0 };

	(void)state;
	csv_writer_cell(&writer, "a \"big\" cat", &cell);
	assert_string_equal(buf_text(&cell), "\"a \"\"big\"\" cat\"");
	buf_release(&cell);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(probabilities_are_those_of_softmax_and_the_logistic_function),
		cmocka_unit_test(margins_are_distances),
		cmocka_unit_test(values_have_the_unit_of_the_label),
		cmocka_unit_test(an_infinite_output_is_no_answer),
		cmocka_unit_test(quotes_in_a_cell_are_doubled),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
