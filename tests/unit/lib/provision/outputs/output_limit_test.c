/* The files that outputs_limit leaves on a host. */
#include "tests/support/unit.h"

#include "lib/provision/outputs/output_host.h"
#include "lib/provision/outputs/output_limit.h"

static bool leaves_large_model(uint64_t limit_gib)
{
	char name[] = "model.pt";
	struct output_file model = { name, UINT64_C(20) << 30, .flags = OUTPUT_WANTED };
	struct output_host host = { .listed = { &model, 1 } };
	const struct output_round round = { .limit = limit_gib << 30, .hosts = &host, .count = 1 };

	output_limit_apply(&round, &(struct output_files){ 0 }, &host.listed);
	return model.flags & OUTPUT_LEFT;
}

static void only_the_default_limit_exempts_the_newest_model(void **state)
{
	(void)state;
	assert_true(leaves_large_model(9));
	assert_false(leaves_large_model(10));
	assert_true(leaves_large_model(11));
	assert_false(leaves_large_model(20));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_the_default_limit_exempts_the_newest_model),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
