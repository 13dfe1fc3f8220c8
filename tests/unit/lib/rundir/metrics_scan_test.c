/* The reader of metrics.jsonl: filters by kind, and never returns a row that is being written. */
#include "tests/support/unit.h"

#include "lib/base/scoped.h"
#include "lib/rundir/metrics_scan.h"
#include "tests/support/scratch.h"

static void assert_steps(const char *dir, int64_t offset, const char *kind, const char *expected)
{
	struct metrics_scan scan = metrics_scan_open(dir);
	SCOPED_BUF struct buf steps = { 0 };

	metrics_scan_seek(&scan, offset);
	while (metrics_scan_next(&scan, kind)) {
		SCOPED_JSON struct json *row = metrics_scan_row(&scan);

		buf_addf(&steps, "%llu", json_get_count(row, "step", 0));
	}
	metrics_scan_close(&scan);
	assert_string_equal(buf_text(&steps), expected);
}

static void rows_are_selected_by_kind_and_offset(void **state)
{
	(void)state;
	write_text("metrics.jsonl",
		   "{\"kind\":\"step\",\"step\":1}\n{\"kind\":\"eval\",\"step\":2}\n"
		   "{damaged\n{\"kind\":\"step\",\"step\":3}\n"
		   "{\"kind\":\"step\",\"step\":4}");
	assert_steps(".", 0, NULL, "1203");
	assert_steps(".", 0, "step", "13");
	assert_steps(".", 25, NULL, "203");
	assert_steps(".", -49, NULL, "3");
	assert_steps(".", -1000, "eval", "2");
}

static void a_missing_file_has_no_rows(void **state)
{
	(void)state;
	assert_steps("missing", -10, NULL, "");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(rows_are_selected_by_kind_and_offset),
		cmocka_unit_test(a_missing_file_has_no_rows),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
