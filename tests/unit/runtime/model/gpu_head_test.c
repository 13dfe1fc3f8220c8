/* The fused head, ignored targets and shortened batches on a GPU, compared with the CPU. */
#include "tests/support/unit.h"

#include "runtime/device/cpu.h"
#include "tests/support/gpu.h"
#include "tests/support/head_bench.h"

static struct gpu *gpu;

static void compare(struct variant v, const struct spans *spans)
{
	struct outcome here = step(v, spans), there;

	v.gpu = gpu;
	there = step(v, spans);
	assert_same(&there, &here, 1e-5);
	free(here.grad);
	free(there.grad);
}

static void scores_and_gradients_equal_those_of_the_cpu(void **state)
{
	static const struct variant variants[] = {
		{ .fused = true, .unused = 30 },
		{ .fused = true, .tied = true, .recompute = true, .late = true },
		{ .fused = true, .late = true, .micro_batch = 1 },
		{ .fused = true, .tied = true, .recompute = true, .micro_batch = 2 },
		{ .tied = true, .micro_batch = 2 },
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(all_spans); i++)
		for (size_t k = 0; k < ARRAY_SIZE(variants); k++)
			compare(variants[k], &all_spans[i]);
}

static void many_targets_take_several_chunks(void **state)
{
	const struct spans spans = { 23, { 0, 2, 9, 0, 1 }, { 131, 130, 120, 131, 99 } };

	(void)state;
	compare((struct variant){ .fused = true, .micro_batch = spans.count }, &spans);
}

/* Micro-batches of the full length have different numbers of targets, and alternate with shorter
 * ones of several lengths. */
static void graphs_replay_no_stale_lengths_or_targets(void **state)
{
	const struct spans spans = { 12, { 100, 3, 0, 20, 7 }, { 131, 20, 131, 50, 131 } };

	(void)state;
	compare((struct variant){ .fused = true, .tied = true, .repeats = true, .micro_batch = 1 },
		&spans);
}

static void orders_of_threads_and_streams_do_not_matter(void **state)
{
	gpu_reorder(graphs_replay_no_stale_lengths_or_targets, state);
}

/* The odd vocabulary is wide enough for its products to be split. */
static void bf16_rounds_within_its_precision(void **state)
{
	const struct spans spans = { 5, { 0, 0, 9, 0, 4 }, { 41, 0, 30, 1, 13 } };
	struct variant v = { .fused = true, .words = 301, .micro_batch = 2 };
	struct outcome here = step(v, &spans), there;
	struct error err;
	double error;

	(void)state;
	assert_int_equal(gpu_open(&v.gpu, 0, GPU_BF16, &err), 0);
	there = step(v, &spans);
	assert_true(fabs(there.score.loss_sum / here.score.loss_sum - 1) < 2e-3);
	cpu_axpy(there.grad, -1, here.grad, here.count);
	error = sqrt(cpu_sum_squares(there.grad, here.count) /
		     cpu_sum_squares(here.grad, here.count));
	assert_true(error < 1e-2 && (error > 1e-4 || gpu_precision(v.gpu) != GPU_BF16));
	free(here.grad);
	free(there.grad);
	gpu_close(v.gpu);
}

static void memory_holds_one_chunk_of_logits(void **state)
{
	const struct variant v = { .fused = true, .micro_batch = 64, .words = 150000, .gpu = gpu };
	struct model *model = model_of(v, (struct model_env){ .plan_only = true });

	(void)state;
	assert_true(model_arena_bytes(model) < 1100 * v.words * sizeof(float));
	model_free(model);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(scores_and_gradients_equal_those_of_the_cpu),
		cmocka_unit_test(many_targets_take_several_chunks),
		cmocka_unit_test(graphs_replay_no_stale_lengths_or_targets),
		cmocka_unit_test(orders_of_threads_and_streams_do_not_matter),
		cmocka_unit_test(bf16_rounds_within_its_precision),
		cmocka_unit_test(memory_holds_one_chunk_of_logits),
	};

	(void)argc;
	gpu_play(argv, "gpu");
	gpu = gpu_opened();
	return cmocka_run_group_tests(tests, NULL, NULL);
}
