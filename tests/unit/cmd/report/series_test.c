/* The downsampled curves of a run. */
/* tags: quick */
#include "tests/support/unit.h"

#include <math.h>

#include "cmd/report/series.h"
#include "lib/base/json.h"
#include "lib/rundir/layout.h"
#include "tests/support/scratch.h"

/* The loss equals the step, and the speed alternates between 10 and 30. */
static void write_steps(const char *mode, size_t first, size_t last, const char *tail)
{
	FILE *file = fopen(RUNDIR_METRICS, mode);

	assert_non_null(file);
	for (size_t step = first; step <= last; step++)
		fprintf(file,
			"{\"kind\":\"step\",\"step\":%zu,\"loss\":%zu,\"samples_per_s\":%d,\"bytes_"
			"sent\":2}\n",
			step, step, step % 2 ? 10 : 30);
	fputs(tail, file);
	fclose(file);
}

static double point(const struct json *curves, const char *key, size_t i)
{
	return json_number(json_at(json_get(curves, key), i), NAN);
}

static void long_runs_merge_neighbouring_points(void **state)
{
	struct metrics_reader reader = { .dir = "." };
	struct json *curves;

	(void)state;
	write_steps("w", 1, SERIES_POINTS + 2, "");
	metrics_reader_update(&reader);
	curves = series_json(&reader.steps);
	assert_int_equal(json_get_count(curves, "width", 0), 2);
	assert_int_equal(json_size(json_get(curves, "step")), SERIES_POINTS / 2 + 1);
	assert_true(point(curves, "step", 1) == 4 && point(curves, "sent_bytes", 1) == 8);
	assert_true(point(curves, "loss", 1) == 3.5);
	assert_true(point(curves, "loss_min", 1) == 3 && point(curves, "loss_max", 1) == 4);
	assert_true(point(curves, "samples_per_s", 1) == 15); /* the harmonic mean */
	assert_null(json_get(curves, "lr"));
	json_free(curves);
	metrics_reader_release(&reader);
}

static void a_partial_line_is_read_once_it_is_complete(void **state)
{
	struct metrics_reader reader = { .dir = "." };

	(void)state;
	write_steps("w", 1, 3, "{\"kind\":\"step\",");
	metrics_reader_update(&reader);
	assert_int_equal(reader.steps.count, 3);
	write_steps("a", 1, 0, "\"step\":4}\n");
	metrics_reader_update(&reader);
	assert_int_equal(reader.steps.count, 4);
	assert_int_equal(json_get_count(reader.last_step, "step", 0), 4);
	metrics_reader_release(&reader);
}

static void a_file_that_was_cut_is_read_again(void **state)
{
	struct metrics_reader reader = { .dir = "." };

	(void)state;
	write_steps("w", 1, 5, "");
	metrics_reader_update(&reader);
	write_steps("w", 1, 2, "");
	metrics_reader_update(&reader);
	assert_int_equal(reader.steps.count, 2);
	assert_true(reader.sent == 4);
	metrics_reader_release(&reader);
}

static void a_whole_number_may_exceed_every_count(void **state)
{
	struct metrics_reader reader = { .dir = "." };
	struct json *curves;

	(void)state;
	write_steps("w", 1, 0, "{\"kind\":\"step\",\"step\":1,\"lr\":1e19}\n");
	metrics_reader_update(&reader);
	curves = series_json(&reader.steps);
	assert_true(point(curves, "lr", 0) == 1e19);
	json_free(curves);
	metrics_reader_release(&reader);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(long_runs_merge_neighbouring_points),
		cmocka_unit_test(a_partial_line_is_read_once_it_is_complete),
		cmocka_unit_test(a_file_that_was_cut_is_read_again),
		cmocka_unit_test(a_whole_number_may_exceed_every_count),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
