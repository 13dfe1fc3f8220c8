/* The best evaluation of a run. */
/* tags: quick */
#include "tests/support/unit.h"

#include <math.h>

#include "lib/base/memory.h"
#include "lib/checkpoint/best.h"

static void of_equal_evaluations_the_last_is_the_best_but_none_is_progress(void **state)
{
	static const double accuracies[] = { 0.5, 0.9, 0.9, NAN, 0.8, 0.9 };
	static const bool taken[] = { true, true, true, false, false, true };
	static const size_t since[] = { 0, 0, 1, 2, 3, 4 };
	struct best best = { .by = BEST_ACCURACY };

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(accuracies); i++) {
		assert_int_equal(best_take(&best, i + 1, accuracies[i]), taken[i]);
		assert_int_equal(best.since, since[i]);
	}
	assert_int_equal(best.step, 6);
	assert_true(best_ends(&best, 4));
	assert_false(best_ends(&best, 5));
	assert_false(best_ends(&best, 0));
}

static void a_lower_loss_is_better(void **state)
{
	struct best best = { .by = BEST_LOSS };

	(void)state;
	assert_true(best_take(&best, 1, 2));
	assert_false(best_take(&best, 2, 3));
	assert_true(best_take(&best, 3, 1));
	assert_int_equal(best.since, 0);
}

static void a_legacy_r2_is_shown_as_a_ratio_of_errors(void **state)
{
	struct best best = { .by = BEST_R2, .value = 0.75 };
	char text[BEST_TEXT];

	(void)state;
	best_show(text, &best);
	assert_string_equal(text, "R2 0.7500");
	best.legacy_r2 = true;
	best_show(text, &best);
	assert_string_equal(text, "MSE 0.2500 times the baseline's");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(of_equal_evaluations_the_last_is_the_best_but_none_is_progress),
		cmocka_unit_test(a_lower_loss_is_better),
		cmocka_unit_test(a_legacy_r2_is_shown_as_a_ratio_of_errors),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
