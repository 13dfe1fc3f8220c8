/* The self-test accepts rounding at every precision, and notices work that a GPU leaves out. */
#include "tests/support/unit.h"

#include "lib/base/json.h"
#include "runtime/job/self_test.h"
#include "runtime/model/gpu_layer.h"
#include "runtime/model/model.h"
#include "tests/support/gpu.h"

/* `type`: NULL tests all layers and optimizers. */
static int run_self_test(enum gpu_precision precision, const char *type, const char *optimizer,
			 const char *fault, struct error *err)
{
	struct json *types = type ? json_array_new() : NULL;
	struct gpu *gpu = NULL;
	int status;

	if (type)
		json_add_text(types, NULL, type);
	assert_int_equal(gpu_open(&gpu, 0, precision, err), 0);
	setenv("GPU_FAULT", fault, 1);
	status = self_test(gpu, types, optimizer, err);
	unsetenv("GPU_FAULT");
	gpu_close(gpu);
	json_free(types);
	return status;
}

static void a_working_gpu_passes_at_every_precision(void **state)
{
	struct error err;

	(void)state;
	for (enum gpu_precision precision = GPU_TF32; precision <= GPU_BF16; precision++)
		if (run_self_test(precision, NULL, NULL, "", &err) < 0)
			fail_msg("precision %d: %s", precision, err.text);
}

static void every_layer_type_has_a_test(void **state)
{
	struct error err;

	(void)state;
	for (const struct entry *const *entry = layers.entries; *entry; entry++)
		if (gpu_layer_find((*entry)->name) &&
		    run_self_test(GPU_BF16, (*entry)->name, "", "cuMemAlloc*=error", &err) == 0)
			fail_msg("runtime/job/self_test.c does not test '%s'", (*entry)->name);
}

static void only_the_given_layers_and_optimizer_are_tested(void **state)
{
	static const char fault[] =
		"cuLaunchKernel/gpu_layer_norm*=skip,cuLaunchKernel/gpu_adam*=skip";
	struct error err;

	(void)state;
	assert_int_equal(run_self_test(GPU_TF32, "linear", "sgd", fault, &err), 0);
	assert_int_equal(run_self_test(GPU_TF32, "layer_norm", "sgd", fault, &err), -1);
	assert_non_null(strstr(err.text, "of 'layer_norm'"));
	assert_int_equal(run_self_test(GPU_TF32, "linear", "adamw", fault, &err), -1);
	assert_non_null(strstr(err.text, "the update of 'adamw' differs from the CPU result"));
}

static void adapters_are_tested(void **state)
{
	struct error err;

	(void)state;
	assert_int_equal(
		run_self_test(GPU_BF16, "lora", "", "cuLaunchKernel/gpu_scale*=skip", &err), -1);
	assert_non_null(strstr(err.text, "of 'lora' differs"));
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_working_gpu_passes_at_every_precision),
		cmocka_unit_test(every_layer_type_has_a_test),
		cmocka_unit_test(only_the_given_layers_and_optimizer_are_tested),
		cmocka_unit_test(adapters_are_tested),
	};

	(void)argc;
	gpu_play(argv, "gpu");
	setenv("GPU_ROUND", "1", 1); /* TF32 */
	return cmocka_run_group_tests(tests, NULL, NULL);
}
