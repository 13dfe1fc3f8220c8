/* Activations that the backward pass computes again, on the processor and on a GPU. */
#include "tests/support/unit.h"

#include "tests/support/gpu.h"
#include "tests/support/model_bench.h"

static struct gpu *gpu;

static const struct {
	const char *preset, *options[9];
} variants[] = {
	{ "softmax", { NULL } },
	{ "mlp", { "hidden", "[9, 8, 7, 6, 7, 8]", "activation", "tanh", "dropout", "0.3" } },
	{ "mlp", { "hidden", "[9, 8, 7, 6, 7, 8]" } },
	{ "lenet5", { NULL } },
	{ "resnet20", { "width", "2" } },
	{ "fasttext", { NULL } },
	{ "gpt", { "layers", "1", "width", "16" } },
	{ "gpt", { "layers", "5", "width", "16", "dropout", "0.2" } },
	{ "llama", { "layers", "2", "width", "16", "kv_heads", "2", "qk_norm", "yes" } },
};

/* The same model with other settings; caller frees. */
static struct model *model_with(const struct bench *b, struct gpu *device,
				enum model_recompute recompute, size_t part)
{
	struct model_env env = b->env;
	struct model *model;
	struct error err = { "" };

	env.gpu = device;
	env.recompute = recompute;
	env.max_batch = part;
	env.in_parts = part < BATCH;
	if (model_new(&model, &b->preset, &env, &err) < 0)
		fail_msg("%s", err.text);
	return model;
}

static void train_once(struct bench *b, struct model *model, float *grad)
{
	struct batch part = { 0 };
	struct score score;
	struct error err;

	for (size_t i = 0; i < b->count; i++)
		grad[i] = NAN;
	while (model_micro_batch(model, &b->batch, &part)) {
		if (!model->resident)
			memset(model->arena, 0xff, model->arena_bytes); /* nobody relies on it */
		model_forward(model, b->weight, &part, &score);
		model_backward(model, b->weight, &part, grad, ignore, NULL);
	}
	assert_int_equal(model_check(model, &err), 0);
}

static void compare_on(struct bench *b, struct gpu *device, size_t part)
{
	struct model *keeps = model_with(b, device, MODEL_RECOMPUTE_NO, part);
	struct model *again = model_with(b, device, MODEL_RECOMPUTE_YES, part);

	train_once(b, keeps, b->grad);
	train_once(b, again, b->copy);
	if (memcmp(b->grad, b->copy, b->count * sizeof(float)) != 0)
		fail_msg("%s: other gradients", b->preset.entry->name);
	assert_true(model_arena_bytes(again) <= model_arena_bytes(keeps));
	model_free(keeps);
	model_free(again);
}

/* Returns whether the preset takes such data. */
static bool compare_preset(const char *preset, const char *const *options, const struct kind *kind)
{
	struct bench b;

	if (bench_init(&b, registry_find(&models, preset), options, kind) < 0)
		return false;
	compare_on(&b, NULL, BATCH);
	compare_on(&b, gpu, BATCH);
	if (strcmp(preset, "resnet20") != 0) /* batch norm */
		compare_on(&b, NULL, 3);
	bench_release(&b);
	return true;
}

static void gradients_are_the_same_bit_for_bit(void **state)
{
	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(variants); i++) {
		size_t taken = 0;

		for (size_t k = i % SPACING; k < ARRAY_SIZE(kinds); k += SPACING)
			taken += compare_preset(variants[i].preset, variants[i].options, &kinds[k]);
		assert_true(taken > 0 || SPACING > 1);
	}
}

/* The activations of a deep transformer, with and without. */
static void a_transformer_keeps_little_for_each_block(void **state)
{
	static const char *const deep[] = { "layers", "24", "width", "64", NULL };
	static const char *const deeper[] = { "layers", "48", "width", "64", NULL };
	const struct kind *words = &kinds[3];
	size_t bytes[2][2];

	(void)state;
	for (size_t i = 0; i < 2; i++) {
		struct bench b;

		assert_int_equal(
			bench_init(&b, registry_find(&models, "gpt"), i ? deeper : deep, words), 0);
		for (size_t again = 0; again < 2; again++) {
			struct model *model = model_with(
				&b, NULL, again ? MODEL_RECOMPUTE_YES : MODEL_RECOMPUTE_NO, BATCH);

			bytes[i][again] = model_arena_bytes(model);
			model_free(model);
		}
		bench_release(&b);
	}
	assert_true(bytes[0][1] < bytes[0][0] / 4);
	assert_true(bytes[1][1] - bytes[0][1] < (bytes[1][0] - bytes[0][0]) / 10);
}

static size_t arena_of(const struct bench *b, struct gpu *device, enum model_recompute recompute)
{
	struct model *model = model_with(b, device, recompute, BATCH);
	size_t bytes = model_arena_bytes(model);

	model_free(model);
	return bytes;
}

static void auto_recomputes_unless_a_gpu_has_enough_memory(void **state)
{
	struct bench b;

	(void)state;
	gpu_require_double(gpu);
	assert_int_equal(bench_init(&b, registry_find(&models, "gpt"), NULL, &kinds[3]), 0);
	assert_true(arena_of(&b, gpu, MODEL_RECOMPUTE_YES) < arena_of(&b, gpu, MODEL_RECOMPUTE_NO));
	assert_int_equal(arena_of(&b, NULL, MODEL_RECOMPUTE_AUTO),
			 arena_of(&b, NULL, MODEL_RECOMPUTE_YES));
	setenv("GPU_MEMORY", "1000000000", 1);
	assert_int_equal(arena_of(&b, gpu, MODEL_RECOMPUTE_AUTO),
			 arena_of(&b, gpu, MODEL_RECOMPUTE_NO));
	setenv("GPU_MEMORY", "500000000", 1);
	assert_int_equal(arena_of(&b, gpu, MODEL_RECOMPUTE_AUTO),
			 arena_of(&b, gpu, MODEL_RECOMPUTE_YES));
	unsetenv("GPU_MEMORY");
	bench_release(&b);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(gradients_are_the_same_bit_for_bit),
		cmocka_unit_test(a_transformer_keeps_little_for_each_block),
		cmocka_unit_test(auto_recomputes_unless_a_gpu_has_enough_memory),
	};

	(void)argc;
	gpu_play(argv, "gpu");
	gpu = gpu_opened();
	return cmocka_run_group_tests(tests, NULL, NULL);
}
