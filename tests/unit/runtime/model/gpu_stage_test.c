/* Pipeline stages on a GPU, compared with the whole model on the CPU. */
#include "tests/support/unit.h"

#include "tests/support/gpu.h"
#include "tests/support/scratch.h"
#include "tests/support/stages.h"

static const size_t no_last_blocks[] = { 0, 3 };
static const struct model_part two = { .stages = 2, .blocks = no_last_blocks };
static const struct model_part three = { .stages = 3 };

static struct gpu *float32, *bf16;

static int open_gpus(void **state)
{
	struct error err;

	if (gpu_open(&float32, 0, GPU_FLOAT32, &err) < 0 || gpu_open(&bf16, 0, GPU_BF16, &err) < 0)
		return -1;
	return scratch_make(state);
}

static int close_gpus(void **state)
{
	gpu_close(float32);
	gpu_close(bf16);
	return scratch_remove(state);
}

static void compare_on(struct gpu *gpu, struct trial trial)
{
	trial.gpu = gpu;
	compare_stages(trial, gpu == bf16 ? 0.05 : 2e-4);
}

static void stages_equal_the_whole_model(void **state)
{
	(void)state;
	compare_on(float32, (struct trial){ .full = true, .model = dropout_gpt, .part = three });
	compare_on(float32, (struct trial){ .full = true,
					    .model = untied_llama,
					    .part = two,
					    .masked = true,
					    .recompute = true });
}

static void stages_are_close_in_bfloat16(void **state)
{
	(void)state;
	compare_on(bf16, (struct trial){ .full = true, .model = tied_llama, .part = three });
	compare_on(bf16,
		   (struct trial){
			   .full = true, .model = tied_llama, .part = two, .recompute = true });
}

static void compare_adapters(void **state)
{
	(void)state;
	write_text("source", "stands for the base's file");
	compare_on(
		float32,
		(struct trial){ .model = tied_llama, .part = two, .masked = true, .int8 = true });
}

static void adapters_match_in_any_order_of_streams(void **state)
{
	gpu_reorder(compare_adapters, state);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(stages_equal_the_whole_model),
		cmocka_unit_test(stages_are_close_in_bfloat16),
		cmocka_unit_test(adapters_match_in_any_order_of_streams),
	};

	(void)argc;
	gpu_play(argv, "gpu");
	return cmocka_run_group_tests(tests, open_gpus, close_gpus);
}
