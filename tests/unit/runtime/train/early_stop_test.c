/* The metric that chooses the best checkpoint. */
#include "tests/support/unit.h"

#include <math.h>

#include "lib/base/error.h"
#include "runtime/job/backend.h"
#include "runtime/job/job.h"
#include "runtime/train/early_stop.h"

static void refuses(enum best_by by, struct backend_report report, const char *message)
{
	struct job_params params = { .best = by };
	struct best before = { 0 };
	struct early_stop stop;
	struct error err;

	assert_int_equal(early_stop_new(&stop, &params, &before, &report, &err), -1);
	assert_string_equal(err.text, message);
}

static void a_metric_that_cannot_be_computed_is_refused(void **state)
{
	(void)state;
	refuses(BEST_LOSS, (struct backend_report){ 0 },
		"checkpoint.best: loss requires test data, but the recipe has none; add some, or "
		"set checkpoint.best to none");
	refuses(BEST_ACCURACY, (struct backend_report){ .test_samples = 9, .mean_loss = 1 },
		"checkpoint.best: accuracy is not defined for a regression model; use loss or r2");
	refuses(BEST_ACCURACY, (struct backend_report){ .test_samples = 9, .mean_loss = NAN },
		"checkpoint.best: accuracy is not defined for a regression model; use loss");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_metric_that_cannot_be_computed_is_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
