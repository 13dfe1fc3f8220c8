/* The recipe's LoRA settings, and their agreement with an adapter of peft. */
#include "runtime/job/job_read.h"
#include "tests/support/unit.h"

#include <string.h>

#include "lib/base/memory.h"
#include "runtime/job/job.h"
#include "runtime/job/job_lora.h"
#include "tests/support/scratch.h"

static void settings_without_effect_are_refused(void **state)
{
	static const char *const cases[][2] = {
		{ "lora: {rank: 4}", "model.lora: requires model.pretrained" },
		{ "lora: {targets: [c_attn]}", "model.lora: requires a rank" },
		{ "lora: {}", "model.lora: requires a rank" },
		{ "base: int8", "model.base: int8 weights cannot be trained" },
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		char *recipe = xasprintf("data: {format: text, train: a.txt}\n"
					 "model:\n  preset: gpt\n  %s\n",
					 cases[i][0]);
		struct job job = { 0 };
		struct error err;

		assert_int_equal(job_parse(&job, recipe, &err), -1);
		assert_non_null(strstr(err.text, cases[i][1]));
		job_release(&job);
		free(recipe);
	}
}

static void an_adapter_with_another_scale_is_refused(void **state)
{
	static const char *const cases[][2] = {
		{ "{\"r\": 4, \"lora_alpha\": 16}", "model.lora.rank: 4, model.lora.alpha: 16" },
		{ "{\"r\": 2, \"lora_alpha\": 8}", "model.lora.rank: 2, model.lora.alpha: 8" },
		{ "{\"use_rslora\": true}", "'use_rslora' is not supported" },
		{ "{\"alpha_pattern\": {\"c_fc\": 1}}", "'alpha_pattern' is not supported" },
		{ "{", "adapter_config.json': line 1" },
	};
	char file[] = "adapter_model.safetensors";
	const struct job job = { .model_params = { .init_from = file, .lora_rank = 4 } };
	struct error err;

	(void)state;
	assert_int_equal(job_lora_check_adapter(&job, &err), 0);
	write_text("adapter_config.json", "{\"r\": 4, \"lora_alpha\": 8, \"alpha_pattern\": {}}");
	assert_int_equal(job_lora_check_adapter(&job, &err), 0);
	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		write_text("adapter_config.json", cases[i][0]);
		assert_int_equal(job_lora_check_adapter(&job, &err), -1);
		assert_non_null(strstr(err.text, cases[i][1]));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(settings_without_effect_are_refused),
		cmocka_unit_test(an_adapter_with_another_scale_is_refused),
	};

	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
