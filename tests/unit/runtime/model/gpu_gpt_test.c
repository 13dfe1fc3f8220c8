/* The transformer in training, on a GPU, compared with the CPU. */
/* tags: unsanitized */
#include "tests/support/unit.h"

#include "tests/support/gpu.h"
#include "tests/support/model_bench.h"

static struct gpu *gpu;

/* `device`: NULL for the processor. */
static struct bench bench_on(struct gpu *device, const char *const *options, size_t positions)
{
	const struct kind words = { .input = { .dim = { positions }, .rank = 1 },
				    .classes = 17,
				    .labels = positions,
				    .vocabulary = 17 };
	struct bench b = { .preset = part_with(registry_find(&models, "gpt"), options),
			   .env = env_of(&words) };
	struct error err = { "" };

	b.env.gpu = device;
	if (model_new(&b.model, &b.preset, &b.env, &err) < 0)
		fail_msg("%s", err.text);
	bench_start(&b);
	return b;
}

/* Sets the gradient at `weight`, and returns the loss. */
static double run_step(struct bench *b, const float *weight, size_t step)
{
	struct error err = { "" };
	struct score score;

	b->batch.step = step;
	model_forward(b->model, weight, &b->batch, &score);
	model_backward(b->model, weight, &b->batch, b->grad, ignore, NULL);
	if (model_check(b->model, &err) < 0)
		fail_msg("%s", err.text);
	return score.loss_sum / (double)score.count;
}

/* Relative to the largest derivative by the same tensor. */
static void compare_gradients(const struct bench *here, const struct bench *there, size_t step)
{
	size_t tensors;
	const struct tensor *tensor = model_tensors(here->model, &tensors);

	for (; tensors > 0; tensors--, tensor++) {
		const float *wanted = here->grad + tensor->offset;
		const float *got = there->grad + tensor->offset;
		float most = 0;

		for (size_t i = 0; i < tensor->count; i++)
			most = fmaxf(most, fabsf(wanted[i]));
		for (size_t i = 0; i < tensor->count; i++)
			if (!(fabsf(got[i] - wanted[i]) <= 2e-5f * most))
				fail_msg("step %zu: derivative %zu by %s is %g on the GPU, %g on "
					 "the processor",
					 step, i, tensor->name, (double)got[i], (double)wanted[i]);
	}
}

/* Plain gradient descent, by the processor's gradients. First weights are larger than usual, so
 * that attention matters. */
static void train_on_both(const char *const *options, size_t positions, size_t steps)
{
	struct bench here = bench_on(NULL, options, positions);
	struct bench there = bench_on(gpu, options, positions);
	double first = 0, loss = 0;

	for (size_t i = 0; i < here.count; i++)
		here.weight[i] *= 3;
	for (size_t step = 0; step < steps; step++) {
		loss = run_step(&here, here.weight, step);
		assert_true(fabs(run_step(&there, here.weight, step) - loss) <= 1e-6 * loss);
		compare_gradients(&here, &there, step);
		first = step == 0 ? loss : first;
		for (size_t i = 0; i < here.count; i++)
			here.weight[i] -= 0.05f * here.grad[i];
	}
	assert_true(steps == 1 || loss < first);
	bench_release(&here);
	bench_release(&there);
}

static void training_has_the_same_gradients_on_a_gpu(void **state)
{
	static const char *const options[] = { "layers", "2",	    "width", "32", "heads",
					       "2",	 "dropout", "0.1",   NULL };

	(void)state;
	train_on_both(options, 12, 5);
}

/* Attention has two strips of queries, and pads the second. */
static void long_texts_and_wide_heads_have_the_same_gradients(void **state)
{
	static const char *const options[] = { "layers", "1", "width", "144", "heads", "1", NULL };

	(void)state;
	train_on_both(options, 258, 1);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(training_has_the_same_gradients_on_a_gpu),
		cmocka_unit_test(long_texts_and_wide_heads_have_the_same_gradients),
	};

	(void)argc;
	gpu_play(argv, "gpu");
	gpu = gpu_opened();
	return cmocka_run_group_tests(tests, NULL, NULL);
}
