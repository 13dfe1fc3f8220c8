/* When hosts that --auto has left out are tried again. */
/* tags: quick */
#include "tests/support/unit.h"

#include <math.h>

#include "lib/plan/choice_return.h"

static const struct choice_absence usual = {
	.step_s = 0.5, .exact_s = 0.5, .missing = 0.5, .step = 10, .last_step = 100000
};

static void the_wait_doubles_and_grows_with_the_cost_of_a_try(void **state)
{
	struct choice_absence absence = usual;

	(void)state;
	assert_int_equal(choice_return_step(&absence), 210);
	absence.tries = 3;
	assert_int_equal(choice_return_step(&absence), 1610);
	absence.exact_s = 1.75;
	assert_int_equal(choice_return_step(&absence), 3210);
}

static void there_is_no_try_that_cannot_repay_itself(void **state)
{
	struct choice_absence absence = usual;

	(void)state;
	absence.last_step = 289;
	assert_int_equal(choice_return_step(&absence), 0);
	absence.last_step = 290;
	assert_int_equal(choice_return_step(&absence), 210);
	absence.last_step = 0;
	assert_int_equal(choice_return_step(&absence), 210);
	absence.tries = 5000;
	assert_int_equal(choice_return_step(&absence), 0);
	absence = usual;
	absence.step_s = NAN;
	assert_int_equal(choice_return_step(&absence), 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_wait_doubles_and_grows_with_the_cost_of_a_try),
		cmocka_unit_test(there_is_no_try_that_cannot_repay_itself),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
