/* Models on a GPU in every precision, compared with the CPU. */
#include "tests/support/unit.h"

#include "runtime/device/cpu.h"
#include "tests/support/gpu.h"
#include "tests/support/model_bench.h"

enum { CLASSES = GPU_LEAST_SPLIT + 3, POSITIONS = 5 }; /* the logits are padded */

static const struct kind text = { .input = { .dim = { POSITIONS }, .rank = 1 },
				  .classes = CLASSES,
				  .labels = POSITIONS,
				  .vocabulary = CLASSES };
static const struct kind table = { .input = { .dim = { 11 }, .rank = 1 },
				   .classes = CLASSES,
				   .labels = 1 };

#define SMALL  "layers", "2", "width", "16", "mlp_width", "21"
#define SCALED "rope.factor", "4", "rope.original_context", "32"

static const struct variant {
	const char *preset, *options[21];
	const struct kind *kind;
	size_t micro_batch;
	bool recompute, weighted;
} variants[] = {
	{ "gpt", { "layers", "1", "width", "16", "heads", "2" }, &text, .micro_batch = BATCH },
	{ "gpt",
	  { "layers", "2", "width", "16", "heads", "2", "dropout", "0.2" },
	  &text,
	  3,
	  .recompute = true },
	{ "gpt", { "layers", "2", "width", "16", "heads", "2" }, &text, 5, .recompute = true },
	{ "gpt", { "layers", "1", "width", "18", "heads", "3" }, &text, .micro_batch = 5 },
	{ "llama",
	  { SMALL, "kv_heads", "2", "bias", "qkv", "rope.scaling", "llama3", SCALED },
	  &text,
	  3,
	  .recompute = true },
	{ "llama",
	  { SMALL, "head_dim", "6", "qk_norm", "yes", "rope.scaling", "yarn", SCALED },
	  &text,
	  .micro_batch = 5 },
	{ "mlp", { "hidden", "[16, 9, 8]", "activation", "tanh" }, &table, 3, .weighted = true },
	{ "mlp", { "hidden", "[8, 16]" }, &table, .micro_batch = BATCH },
};

/* Limits on the relative error of a gradient. Sums that cancel lose about ten rounding errors. */
static const double tolerances[] = { [GPU_FLOAT32] = 1e-5, [GPU_TF32] = 1e-2, [GPU_BF16] = 5e-2 };

static void assert_close(const char *what, const float *got, const float *wanted, size_t count,
			 double tolerance)
{
	double norm = sqrt(cpu_sum_squares(wanted, count)), miss = 0;

	for (size_t i = 0; i < count; i++)
		miss += pow((double)got[i] - (double)wanted[i], 2);
	if (!(sqrt(miss) <= tolerance * norm))
		fail_msg("%s differs by %g of %g; limit %g", what, sqrt(miss), norm, tolerance);
}

static struct score train(struct bench *b, struct model *model, float *grad)
{
	struct score sum = { 0 }, score;
	struct batch part = { 0 };

	while (model_micro_batch(model, &b->batch, &part)) {
		model_forward(model, b->weight, &part, &score);
		model_backward(model, b->weight, &part, grad, ignore, NULL);
		score_add(&sum, &score);
	}
	return sum;
}

static void compare_step(struct bench *b, struct model *model, double tolerance)
{
	struct score wanted = train(b, b->model, b->grad), got = train(b, model, b->copy);
	size_t count;
	const struct tensor *tensors = model_tensors(model, &count);

	assert_true(fabs(got.loss_sum - wanted.loss_sum) <= tolerance / 10 * wanted.loss_sum);
	assert_true(fabs(got.weighted - wanted.weighted) <= tolerance / 10 * wanted.weighted);
	for (const struct tensor *t = tensors; t < tensors + count; t++)
		assert_close(t->name, b->copy + t->offset, b->grad + t->offset, t->count,
			     tolerance);
}

static void compare_logits(struct bench *b, struct model *model, double tolerance)
{
	struct batch batch = b->batch;
	struct score score;
	const float *wanted, *got;
	size_t outputs;

	batch.training = false;
	batch.count = 2;
	model_forward(b->model, b->weight, &batch, &score);
	model_forward(model, b->weight, &batch, &score);
	wanted = model_outputs(b->model, &outputs);
	got = model_outputs(model, &outputs);
	assert_close("logits", got, wanted, batch.count * outputs, tolerance);
	assert_null(model_nonfinite(model, b->weight, &batch));
}

/* The weights change in every step, so a stale bfloat16 copy would show, also in replayed graphs.
 */
static void compare_variant(struct gpu *gpu, const struct variant *v)
{
	double tolerance = tolerances[gpu_precision(gpu)];
	float class_weights[CLASSES];
	struct error err = { "" };
	struct model_env env;
	struct model *model;
	struct bench b;

	assert_int_equal(bench_init(&b, registry_find(&models, v->preset), v->options, v->kind), 0);
	env = b.env;
	env.gpu = gpu;
	env.max_batch = v->micro_batch;
	env.in_parts = v->micro_batch < BATCH;
	env.recompute = v->recompute ? MODEL_RECOMPUTE_YES : MODEL_RECOMPUTE_NO;
	if (model_new(&model, &b.preset, &env, &err) < 0)
		fail_msg("%s", err.text);
	b.batch.targets[1] = CLASSES - 1; /* in the remainder of the split products */
	for (size_t i = 0; i < CLASSES; i++)
		class_weights[i] = (float)(1 + i % 3);
	b.batch.class_weights = v->weighted ? class_weights : NULL;
	b.batch.weight_sum = 2 * BATCH;
	for (b.batch.step = 0; b.batch.step < 3; b.batch.step++) {
		compare_step(&b, model, tolerance);
		for (size_t i = 0; i < b.count; i++)
			b.weight[i] = 1.25f * b.weight[i] - 0.05f * b.grad[i];
	}
	if (!model_has_head(model)) /* a fused head keeps no logits */
		compare_logits(&b, model, tolerance);
	if (model_check(model, &err) < 0)
		fail_msg("%s", err.text);
	model_free(model);
	bench_release(&b);
}

static struct gpu *opened(enum gpu_precision precision)
{
	struct error err = { "" };
	struct gpu *gpu = NULL;

	if (gpu_open(&gpu, 0, precision, &err) < 0)
		fail_msg("%s", err.text);
	return gpu;
}

static void gradients_match_the_cpu_in_every_precision(void **state)
{
	(void)state;
	setenv("GPU_ROUND", "1", 1);
	for (size_t precision = 0; precision < ARRAY_SIZE(tolerances); precision++) {
		struct gpu *gpu = opened((enum gpu_precision)precision);

		for (size_t i = 0; i < ARRAY_SIZE(variants); i++)
			compare_variant(gpu, &variants[i]);
		gpu_close(gpu);
	}
}

#define LINEAR "{layer: linear, outputs: 8}"

/* Residual blocks decide which arrays are bfloat16, which are shared and which sums are fused. */
static void residual_blocks_of_any_shape_match_the_cpu(void **state)
{
	static const char *const blocks[] = {
		"residual: {layers: [{layer: linear, outputs: 8, bias: no}]}",
		"residual: {layers: [layer_norm, " LINEAR ", gelu, " LINEAR "]}, layer_norm",
		"residual: {layers: [" LINEAR ", tanh], shortcut: [" LINEAR "]}",
		"residual: {layers: [residual: {layers: [" LINEAR "]}, " LINEAR "]}, tanh",
		"residual: {layers: [layer_norm, residual: {layers: [layer_norm, " LINEAR "]}]}",
		"residual: {layers: [dropout, " LINEAR "], shortcut: [layer_norm]}, dropout",
	};
	struct gpu *gpu = opened(GPU_BF16);
	struct error err = { "" };

	(void)state;
	for (size_t i = 0; i < 2 * ARRAY_SIZE(blocks); i++) {
		const char *block = blocks[i / 2];
		char *list = xasprintf("[" LINEAR ", %s, %s, %s, linear]", block, block, block);
		struct bench b = { .list = parse_layers(list), .env = env_of(three) };
		struct model *model = NULL;

		assert_int_equal(model_new_listed(&b.model, &b.list, &b.env, &err), 0);
		bench_start(&b);
		b.env.gpu = gpu;
		b.env.recompute = i % 2 ? MODEL_RECOMPUTE_YES : MODEL_RECOMPUTE_NO;
		assert_int_equal(model_new_listed(&model, &b.list, &b.env, &err), 0);
		compare_step(&b, model, tolerances[GPU_BF16]);
		model_free(model);
		bench_release(&b);
		free(list);
	}
	assert_int_equal(gpu_check(gpu, &err), 0);
	gpu_close(gpu);
}

static void biases_are_added_when_cublaslt_has_no_algorithm(void **state)
{
	static const char *const faults[] = { "heuristic=skip", "cublasLtMatmul=error:15" };
	struct gpu *gpu = opened(GPU_BF16);

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(faults); i++) {
		setenv("GPU_FAULT", faults[i], 1);
		compare_variant(gpu, &variants[0]);
		compare_variant(gpu, &variants[ARRAY_SIZE(variants) - 1]);
	}
	unsetenv("GPU_FAULT");
	gpu_close(gpu);
}

static void bf16_falls_back_to_float32_without_cublas(void **state)
{
	struct gpu *gpu = opened(GPU_BF16);

	(void)state;
	assert_false(gpu_use_blas(gpu, "/nonexistent"));
	assert_int_equal(gpu_precision(gpu), GPU_FLOAT32);
	compare_variant(gpu, &variants[2]);
	gpu_close(gpu);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(gradients_match_the_cpu_in_every_precision),
		cmocka_unit_test(residual_blocks_of_any_shape_match_the_cpu),
		cmocka_unit_test(biases_are_added_when_cublaslt_has_no_algorithm),
		cmocka_unit_test(bf16_falls_back_to_float32_without_cublas),
	};

	(void)argc;
	gpu_play(argv, "gpu");
	return cmocka_run_group_tests(tests, NULL, NULL);
}
