/* The mixture weights of an ensemble, in cases with a closed form. */
/* tags: quick */
#include "tests/support/unit.h"

#include <math.h>

#include "cmd/sweep/mixture.h"

static const float ones[] = { 1, 1, 1, 1 }, signs[] = { 1, -1, 1, -1 };

/* Orthogonal members of unit norm: each weight is shrunk by half its penalty. */
static void regression_shrinks_the_least_squares_weights(void **state)
{
	static const float targets[] = { 2.5F, 1.5F, 2.5F, 1.5F };
	const struct mixture_data data = { targets, .samples = 4, .width = 1, .regression = true };
	struct mixture mixture = { .count = 2, .outputs = { ones, signs } };

	(void)state;
	mixture_fit(&mixture, &data);
	assert_true(fabs(mixture.weight[0] - 2) < 1e-9 && fabs(mixture.weight[1] - 0.5) < 1e-9);
	assert_true(mixture.loss < 1e-12);
	mixture.penalty[0] = 1;
	mixture.penalty[1] = 1.5;
	mixture_fit(&mixture, &data);
	assert_true(fabs(mixture.weight[0] - 1.5) < 1e-9 && mixture.weight[1] == 0);
	assert_true(fabs(mixture.objective - 2) < 1e-9);
}

static void a_constant_logit_becomes_the_log_odds(void **state)
{
	static const float targets[] = { 1, 1, 1, 0 }, pairs[] = { 0, 1, 0, 1, 0, 1, 0, 1 };

	(void)state;
	for (size_t width = 1; width <= 2; width++) {
		struct mixture_data data = { targets, .samples = 4, .width = width };
		struct mixture mixture = { .count = 1, .outputs = { width == 1 ? ones : pairs } };

		mixture_fit(&mixture, &data);
		assert_true(fabs(mixture.weight[0] - log(3)) < 1e-6);
		data.class_weights = (const float[]){ 3, 1 };
		mixture_fit(&mixture, &data);
		assert_true(fabs(mixture.weight[0]) < 1e-6 && fabs(mixture.loss - log(2)) < 1e-9);
	}
}

static void equal_members_share_one_weight(void **state)
{
	const struct mixture_data data = { ones, .samples = 4, .width = 1, .regression = true };
	struct mixture mixture = { .count = 2, .outputs = { ones, ones } };

	(void)state;
	mixture_fit(&mixture, &data);
	assert_true(fabs(mixture.weight[0] + mixture.weight[1] - 1) < 1e-9);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(regression_shrinks_the_least_squares_weights),
		cmocka_unit_test(a_constant_logit_becomes_the_log_odds),
		cmocka_unit_test(equal_members_share_one_weight),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
