/* Differences between recipes, and short names for their keys. */
/* tags: quick */
#include "tests/support/unit.h"

#include "lib/config/difference.h"
#include "lib/config/setting.h"

static void only_differences_are_listed(void **state)
{
	static const struct location here = { .file = "recipe.yaml" };
	struct settings a = { 0 }, b = { 0 }, out = { 0 };
	const struct settings *const both[] = { &a, &b };

	(void)state;
	settings_set(&a, "train.batch", "64", here);
	settings_set(&a, "train.optimizer.name", "sgd", here);
	settings_set(&a, "train.optimizer.lr", "0.1", here);
	settings_set(&a, "model.hidden", "[64, 32]", here);
	settings_set(&a, "model.0.units", "3", here);
	settings_set(&b, "train.batch", "64", here);
	settings_add(&b, "train.optimizer", SETTING_SECTION, here);
	settings_set(&b, "train.optimizer.name", "adam", here);
	settings_set(&b, "model.hidden", "[64]", here);
	settings_set(&b, "model.0.units", "4", here);
	settings_set(&b, "model.1.units", "4", here);
	settings_differences(both, 2, &out);
	assert_int_equal(out.count, 5);
	assert_null(settings_find(&out, "train.batch"));
	assert_string_equal(settings_find(&out, "model.hidden")->values[0], "64, 32");
	assert_string_equal(settings_find(&out, "train.optimizer.lr")->values[1], "");
	assert_string_equal(settings_short_key(&out, "train.optimizer.lr"), "lr");
	assert_string_equal(settings_short_key(&out, "train.optimizer.name"), "optimizer.name");
	assert_string_equal(settings_short_key(&out, "model.0.units"), "model.0.units");
	settings_release(&a);
	settings_release(&b);
	settings_release(&out);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(only_differences_are_listed),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
