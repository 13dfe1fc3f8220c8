/* The epsilon of normal noise, against the definition. */
#include "tests/support/unit.h"

#include <math.h>

#include "lib/base/memory.h"
#include "runtime/compress/core/privacy.h"

static const double epsilons[] = { 0.01, 0.5, 1, 4, 30, 500, 1e4 };

/* The integral of max(p - exp(epsilon) q, 0), for densities p and q that are `distance` apart. */
static double delta_by_force(double distance, double epsilon)
{
	const double step = 1e-4, from = epsilon / distance - distance / 2,
		     root = sqrt(2 * acos(-1));
	double sum = 0;

	for (double t = from + step / 2; t < from + 12; t += step)
		sum += (exp(-t * t / 2) - exp(epsilon - (t + distance) * (t + distance) / 2)) *
		       step / root;
	return sum;
}

static void noise_is_as_private_as_it_is_said_to_be(void **state)
{
	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(epsilons); i++) {
		double distance = privacy_distance(epsilons[i], 1e-5);

		assert_true(fabs(delta_by_force(distance, epsilons[i]) / 1e-5 - 1) < 1e-3);
		assert_true(fabs(privacy_epsilon(distance, 1e-5) / epsilons[i] - 1) < 1e-6);
	}
}

/* Less noise than in the theorem that is known best, which holds up to 1. */
static void less_noise_will_do_than_is_well_known(void **state)
{
	(void)state;
	for (size_t i = 0; epsilons[i] <= 1; i++)
		assert_true(privacy_distance(epsilons[i], 1e-5) >
			    epsilons[i] / sqrt(2 * log(1.25 / 1e-5)));
}

static void no_difference_costs_nothing(void **state)
{
	(void)state;
	assert_true(privacy_epsilon(0, 1e-5) == 0);
	assert_true(privacy_epsilon(1e-6, 1e-5) == 0);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(noise_is_as_private_as_it_is_said_to_be),
		cmocka_unit_test(less_noise_will_do_than_is_well_known),
		cmocka_unit_test(no_difference_costs_nothing),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
