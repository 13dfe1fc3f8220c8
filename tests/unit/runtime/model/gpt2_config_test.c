/* The translation of config.json into options of the preset gpt. */
#include "tests/support/unit.h"

#include <string.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "runtime/model/presets/gpt2_config.h"

static void unsupported_settings_are_refused_by_name(void **state)
{
	static const char *const refused[][2] = {
		{ "{\"scale_attn_weights\": false}", "scale_attn_weights: false is not supported" },
		{ "{\"n_head\": 0}", "n_head must be a positive integer" },
		{ "{\"activation_function\": \"relu\"}",
		  "activation_function 'relu' is not supported" },
		{ "{\"layer_norm_epsilon\": 0.001}",
		  "layer_norm_epsilon 0.001 is not supported, only 1e-5" },
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(refused); i++) {
		struct settings settings = { 0 };
		struct location place = { .file = "config.json" };
		struct error err;
		struct json *config = json_parse(refused[i][0], strlen(refused[i][0]), &err);

		assert_int_equal(gpt2_config_read(config, &settings, place, &err), -1);
		assert_string_equal(err.text, refused[i][1]);
		assert_int_equal(settings.count, 0);
		json_free(config);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(unsupported_settings_are_refused_by_name),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
