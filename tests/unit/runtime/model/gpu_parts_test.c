/* Batches that a model computes in parts, on the processor and on a GPU. */
#include "tests/support/unit.h"

#include "runtime/device/cpu.h"
#include "tests/support/gpu.h"
#include "tests/support/model_bench.h"

static struct gpu *gpu;

/* Options that make a preset small, or what it builds differ. */
static const struct {
	const char *preset, *options[9];
} variants[] = {
	{ "softmax", { NULL } },
	{ "mlp", { "hidden", "[9, 8]", "activation", "tanh", "dropout", "0.3" } },
	{ "lenet5", { NULL } },
	{ "fasttext", { NULL } },
	{ "gpt", { "layers", "2", "width", "16", "dropout", "0.2" } },
	{ "llama", { "layers", "1", "width", "16", "kv_heads", "2", "qk_norm", "yes" } },
};

static void note_ready(void *arg, size_t offset, size_t count)
{
	struct bench *b = arg;

	assert_int_equal(offset + count, b->ready);
	memcpy(b->copy + offset, b->grad + offset, count * sizeof(float));
	b->ready = offset;
}

/* Sets b->copy to the gradients as they were handed over; returns the score. */
static struct score train_in_parts(struct bench *b, struct model *model, size_t most)
{
	struct score sum = { 0 }, score;
	struct batch part = { 0 };
	size_t parts = 0;

	for (size_t i = 0; i < b->count; i++)
		b->grad[i] = NAN;
	b->ready = b->count;
	for (; model_micro_batch(model, &b->batch, &part); parts++) {
		assert_int_equal(b->ready, b->count); /* nothing is handed over before */
		model_forward(model, b->weight, &part, &score);
		model_backward(model, b->weight, &part, b->grad, note_ready, b);
		score_add(&sum, &score);
	}
	assert_int_equal(b->ready, 0);
	assert_int_equal(parts, b->batch.count ? (b->batch.count + most - 1) / most : 1);
	return sum;
}

static void compare_parts(struct bench *b, struct gpu *device, size_t most, const float *wanted,
			  const struct score *whole)
{
	struct model_env env = b->env;
	double norm = sqrt(cpu_sum_squares(wanted, b->count)), miss;
	struct model *model;
	struct score score;
	struct error err = { "" };

	env.gpu = device;
	env.max_batch = most;
	env.in_parts = true;
	if (model_new(&model, &b->preset, &env, &err) < 0)
		fail_msg("%s", err.text);
	score = train_in_parts(b, model, most);
	cpu_axpy(b->copy, -1, wanted, b->count);
	miss = sqrt(cpu_sum_squares(b->copy, b->count));
	if (!(miss <= 3e-6 * norm))
		fail_msg("%s: gradients of parts of %zu differ by %g of %g", b->preset.entry->name,
			 most, miss, norm);
	assert_int_equal(score.count, whole->count);
	assert_true(fabs(score.loss_sum - whole->loss_sum) <= 1e-6 * whole->loss_sum);
	assert_int_equal(score.correct, whole->correct);
	assert_int_equal(model_check(model, &err), 0);
	model_free(model);
}

/* Returns whether the preset takes such data. */
static bool compare_preset(const char *preset, const char *const *options, const struct kind *kind)
{
	static const size_t sizes[] = { 1, 3, BATCH - 1 };
	struct score whole;
	struct bench b;
	float *wanted;

	if (bench_init(&b, registry_find(&models, preset), options, kind) < 0)
		return false;
	wanted = xaligned(b.count * sizeof(float));
	b.batch.first = 5; /* of a rank that is not the first */
	b.batch.total = 2 * BATCH;
	gradient(&b, wanted);
	model_score(b.model, b.weight, &b.batch, &whole);
	for (size_t i = 0; i < ARRAY_SIZE(sizes); i++) {
		compare_parts(&b, NULL, sizes[i], wanted, &whole);
		compare_parts(&b, gpu, sizes[i], wanted, &whole);
	}
	free(wanted);
	bench_release(&b);
	return true;
}

static void parts_of_a_batch_have_the_gradient_of_the_whole(void **state)
{
	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(variants); i++) {
		size_t taken = 0;

		for (size_t k = 0; k < ARRAY_SIZE(kinds); k++)
			taken += compare_preset(variants[i].preset, variants[i].options, &kinds[k]);
		assert_true(taken > 0);
	}
}

static void a_batch_without_samples_is_one_part(void **state)
{
	struct bench b;

	(void)state;
	assert_int_equal(bench_init(&b, registry_find(&models, "mlp"), NULL, three), 0);
	b.batch.count = 0;
	train_in_parts(&b, b.model, BATCH);
	assert_true(cpu_sum_squares(b.copy, b.count) == 0);
	bench_release(&b);
}

static void parts_need_less_memory(void **state)
{
	struct model_env env;
	struct model *model;
	struct error err;
	struct bench b;

	(void)state;
	assert_int_equal(bench_init(&b, registry_find(&models, "lenet5"), NULL, three), 0);
	env = b.env;
	env.max_batch = 1;
	env.in_parts = env.plan_only = true;
	assert_int_equal(model_new(&model, &b.preset, &env, &err), 0);
	assert_true(model_arena_bytes(model) < model_arena_bytes(b.model));
	model_free(model);
	bench_release(&b);
}

static void statistics_of_a_batch_have_no_parts(void **state)
{
	struct model_env env;
	struct model *model;
	struct error err;
	struct bench b;

	(void)state;
	assert_int_equal(bench_init(&b, registry_find(&models, "resnet20"), NULL, three), 0);
	env = b.env;
	env.max_batch = 1;
	env.in_parts = env.plan_only = true;
	assert_int_equal(model_new(&model, &b.preset, &env, &err), -1);
	assert_non_null(strstr(err.text, "needs the whole batch for its statistics"));
	bench_release(&b);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(parts_of_a_batch_have_the_gradient_of_the_whole),
		cmocka_unit_test(a_batch_without_samples_is_one_part),
		cmocka_unit_test(parts_need_less_memory),
		cmocka_unit_test(statistics_of_a_batch_have_no_parts),
	};

	(void)argc;
	gpu_play(argv, "gpu");
	gpu = gpu_opened();
	return cmocka_run_group_tests(tests, NULL, NULL);
}
