/*
 * Compares a training step of small models on a GPU with the same step on the CPU.
 *
 * Rounding must not fail the test. Inputs and weights have so few bits that a model's first layer
 * is exact at every precision, and ReLU and max pooling come before any inexact matrix
 * multiplication, so both devices take the same branches. Optimizers get the same gradient on both
 * devices, because Adam amplifies errors near zero.
 */
#include "runtime/job/self_test.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/checkpoint/safetensors.h"
#include "lib/config/words.h"
#include "runtime/device/kernels.h"
#include "runtime/device/rng.h"
#include "runtime/gpu/gpu.h"
#include "runtime/job/backend.h"
#include "runtime/model/base.h"
#include "runtime/model/gpu_base.h"
#include "runtime/model/head.h"
#include "runtime/model/layer.h"
#include "runtime/model/layer_params.h"
#include "runtime/model/llama_params.h"
#include "runtime/optim/optim.h"

/* Sizes are aligned for tensor cores, except the vocabulary, which is padded like GPT-2's. */
enum { BATCH = 8, WIDTH = 32, CLASSES = 16, POSITIONS = 16, VOCABULARY = 259, MOST_LAYERS = 6 };
enum { ROW_VALUES = 4 };		   /* of a sparse sample */
enum { BASE_VALUES = VOCABULARY * WIDTH }; /* of the largest frozen tensor */
enum { GRAPH_PASSES = 3 };		   /* enough to capture a CUDA graph and replay it */

/* Relative error in the 2-norm: about ten times what rounding causes, or more. */
static const double tolerances[] = { [GPU_FLOAT32] = 1e-3, [GPU_TF32] = 1e-2, [GPU_BF16] = 6e-2 };

static const struct model_env vectors = { .input = { { WIDTH }, 1 }, .classes = CLASSES };
static const struct model_env images = { .input = { { 2, 4, 4 }, 3 }, .classes = CLASSES };
static const struct model_env sparse = { .input = { { WIDTH }, 1 },
					 .sparse = true,
					 .classes = CLASSES };
static const struct model_env tokens = { .input = { { POSITIONS }, 1 },
					 .classes = VOCABULARY,
					 .labels = POSITIONS,
					 .vocabulary = VOCABULARY };
static const struct model_env adapted = { .input = { { POSITIONS }, 1 },
					  .classes = VOCABULARY,
					  .labels = POSITIONS,
					  .vocabulary = VOCABULARY,
					  .lora = { .rank = 8, .alpha = 4 } };

/* A model that tests one layer type. */
struct test_model {
	const char *type;
	const struct model_env *data;
	struct {
		const char *type;
		const void *params;
	} layers[MOST_LAYERS];
};

/* clang-format off */
#define LAYER(type, params, ...) { #type, &(const struct params){ __VA_ARGS__ } }
#define PLAIN(type) { #type, NULL }
#define HIDDEN	  LAYER(linear, linear_params, .outputs = 2 * WIDTH, .bias = true)
#define OUTPUT	  LAYER(linear, linear_params, .bias = true)
#define CONV	  LAYER(conv2d, conv2d_params, 8, 3, 1, 1, 1, true)
#define POOL(type) LAYER(type, pool2d_params, .kernel = 2)
#define EMBEDDING LAYER(embedding, embedding_params, .width = WIDTH, .deviation = 0.25)
#define TIED	  LAYER(linear, linear_params, .tie = "embedding.weight")
#define GATED(activation) LAYER(gated_mlp, gated_mlp_params, WIDTH, activation, 0.2)
#define ROTARY(...) LAYER(rotary_attention, rotary_attention_params, __VA_ARGS__, .norm.eps = 1e-5, \
			  .rope.theta = 100, .deviation = 0.3)

static const struct test_model test_models[] = {
	{ "linear", &vectors, { HIDDEN, PLAIN(relu), OUTPUT } },
	{ "relu", &vectors, { HIDDEN, PLAIN(flatten), PLAIN(relu), OUTPUT } }, /* not fused */
	{ "tanh", &vectors, { HIDDEN, PLAIN(tanh), OUTPUT } },
	{ "sigmoid", &vectors, { HIDDEN, PLAIN(sigmoid), OUTPUT } },
	{ "gelu", &vectors, { HIDDEN, LAYER(gelu, gelu_params, 0), OUTPUT } },
	{ "gelu", &vectors, { HIDDEN, LAYER(gelu, gelu_params, 1), OUTPUT } },
	{ "dropout", &vectors, { HIDDEN, LAYER(dropout, dropout_params, 0.5), OUTPUT } },
	{ "layer_norm", &vectors, { HIDDEN, PLAIN(layer_norm), OUTPUT } },
	{ "rms_norm", &vectors, { HIDDEN, LAYER(rms_norm, rms_norm_params, 1e-5, 0.5), OUTPUT } },
	{ "gated_mlp", &vectors, { HIDDEN, GATED(GATED_SILU), OUTPUT } },
	{ "gated_mlp", &vectors, { HIDDEN, GATED(GATED_GELU_TANH), OUTPUT } },
	{ "scale", &vectors, { HIDDEN, LAYER(scale, scale_params, 1.5), OUTPUT } },
	{ "add", &vectors, { HIDDEN, HIDDEN, PLAIN(add), OUTPUT } },
	{ "conv2d", &images, { CONV, PLAIN(relu), OUTPUT } },
	{ "conv2d", &images, { CONV, CONV, OUTPUT } },
	{ "flatten", &images, { CONV, PLAIN(flatten), OUTPUT } },
	{ "max_pool2d", &images, { CONV, POOL(max_pool2d), OUTPUT } },
	{ "avg_pool2d", &images, { CONV, POOL(avg_pool2d), OUTPUT } },
	{ "global_avg_pool", &images, { CONV, PLAIN(global_avg_pool), OUTPUT } },
	{ "batch_norm", &images,
	  { CONV, LAYER(batch_norm, batch_norm_params, 1e-5, 0.1, false), OUTPUT } },
	{ "group_norm", &images, { CONV, LAYER(group_norm, group_norm_params, 2, 1e-5), OUTPUT } },
	{ "embedding", &tokens, { EMBEDDING, TIED } },
	{ "lm_head", &tokens, { EMBEDDING, LAYER(lm_head, head_params, VOCABULARY, NULL, 0.25) } },
	{ "positional_embedding", &tokens,
	  { EMBEDDING, LAYER(positional_embedding, position_params, 0.25), TIED } },
	{ "attention", &tokens,
	  { EMBEDDING, LAYER(attention, attention_params, 2, true, true, 0.5, 0.2), TIED } },
	{ "attention", &tokens, /* heads that need padding */
	  { EMBEDDING, LAYER(attention, attention_params, 16, false, false, 0.5, 0.2), TIED } },
	{ "rotary_attention", &tokens,
	  { EMBEDDING, ROTARY(.heads = 2, .kv_heads = 1, .bias = ROTARY_BIAS_QKV), TIED } },
	{ "rotary_attention", &tokens, /* heads that need padding */
	  { EMBEDDING, ROTARY(.heads = 2, .head_dim = 6, .qk_norm = true, .window = 5), TIED } },
	{ "lora", &adapted,
	  { EMBEDDING, LAYER(attention, attention_params, .heads = 2, .bias = true), OUTPUT } },
	{ "embedding_bag", &sparse,
	  { LAYER(embedding_bag, embedding_bag_params, WIDTH, BAG_MEAN), OUTPUT } },
	{ "sparse", &sparse, { HIDDEN, OUTPUT } },
};
/* clang-format on */

/* `add` adds the input of the layer before it. */
static int build_test_model(const void *params, const struct model_env *env,
			    struct model_builder *builder, struct error *err)
{
	const struct test_model *test = params;
	int mark = 0;

	(void)env;
	for (size_t i = 0; test->layers[i].type; i++) {
		const char *type = test->layers[i].type, *next = test->layers[i + 1].type;

		if (strcmp(type, "lm_head") == 0)
			return model_add_head(builder, type, test->layers[i].params, err);
		if (next && strcmp(next, "add") == 0)
			mark = model_mark(builder);
		if (strcmp(type, "add") == 0
			    ? model_join(builder, mark, type, type, NULL, err) < 0
			    : model_add(builder, type, type, test->layers[i].params, err) < 0)
			return -1;
	}
	return model_set_usual_loss(builder, err);
}

static int test_model_new(struct model **out, const struct test_model *test, struct gpu *gpu,
			  struct error *err)
{
	static const struct preset preset = { .entry = { .name = "self-test" },
					      .build = build_test_model };
	struct test_model params = *test;
	struct model_env env = *test->data;

	env.max_batch = env.vocabulary ? 2 : BATCH;
	env.gpu = gpu;
	return model_new(out, &(struct part){ &preset.entry, &params }, &env, err);
}

/* Returns random integers below `bound`, plus `offset`, times `scale`. Caller frees. */
static float *draw_floats(size_t count, uint64_t bound, float offset, float scale)
{
	struct rng rng = rng_make(0, RNG_DATA, bound, count);
	float *x = xaligned(count * sizeof(*x));

	for (size_t i = 0; i < count; i++)
		x[i] = ((float)rng_below(&rng, i, bound) + offset) * scale;
	return x;
}

/* Weights are multiples of 1/64 and inputs of 1/4. Biases are odd multiples of 1/512, so that no
 * input of a ReLU is zero. The last bias is large enough to affect the gradient. Caller frees. */
static float *exact_weights(const struct model *model)
{
	float *weight = xaligned(model_count(model) * sizeof(*weight));
	size_t count;
	const struct tensor *tensor = model_tensors(model, &count);

	model_init(model, weight);
	for (; count > 0; count--, tensor++)
		for (size_t i = tensor->offset; i < tensor->offset + tensor->count; i++)
			weight[i] = roundf(weight[i] * 64) / 64 + (tensor->shape.rank < 2) / 512.0f;
	tensor--;
	for (size_t i = 0; tensor->shape.rank == 1 && i < tensor->count; i++)
		weight[tensor->offset + i] += i % 2 ? 1.0f : -1.0f;
	return weight;
}

/* Gives both models the same bfloat16 base. Its tensors overlap in `values`. */
static int attach_base(struct model *on_cpu, struct model *on_gpu,
		       unsigned char values[2 * BASE_VALUES], struct error *err)
{
	SCOPED_FREE float *x = draw_floats(BASE_VALUES, 31, -15, 1 / 64.0f);
	SCOPED(safetensors_release) struct safetensors file = { 0 };
	size_t count;
	const struct tensor *tensors = base_tensors(on_cpu, &count);
	int status = -1;

	kernels()->bfloat_pack(values, x, BASE_VALUES);
	for (size_t i = 0; i < count; i++)
		safetensors_add(&file,
				&(struct safetensor){
					.name = (char *)(uintptr_t)tensors[i].name,
					.dim = { tensors[i].shape.dim[0], tensors[i].shape.dim[1] },
					.rank = tensors[i].shape.rank,
					.bytes = values },
				"BF16");
	if (base_attach(on_cpu, &file, err) == 0 && base_attach(on_gpu, &file, err) == 0)
		status = gpu_base_upload(on_gpu, GPU_PANEL_BYTES, err);
	return status;
}

/* Returns the gradient, followed by the loss. Caller frees. */
static float *run_passes(struct model *model, const struct model_env *data, const float *weight,
			 size_t passes)
{
	static const uint32_t columns[] = { 0, 1, 3, 4, 7, 9, 12, 16, 21, 26, 30, 31 };
	size_t count = data->vocabulary ? 2 : BATCH, inputs = count * shape_count(&data->input);
	SCOPED_FREE float *x = data->vocabulary ? draw_floats(inputs, VOCABULARY, 0, 1)
						: draw_floats(inputs, 15, -7, 0.25f);
	float *grad = xaligned((model_count(model) + 1) * sizeof(*grad));
	struct sparse_row rows[BATCH];
	struct batch batch = { .x = data->sparse ? NULL : x,
			       .rows = data->sparse ? rows : NULL,
			       .targets = draw_floats(count * POSITIONS, CLASSES, 0, 1),
			       .count = count,
			       .total = count,
			       .training = true };
	struct score score = { 0 };

	for (size_t i = 0; i < BATCH; i++)
		rows[i] = (struct sparse_row){ columns + i, x + i * ROW_VALUES, ROW_VALUES };
	for (; passes > 0; passes--) {
		model_forward(model, weight, &batch, &score);
		model_backward(model, weight, &batch, grad, backend_ignore_ready, NULL);
	}
	grad[model_count(model)] = (float)score.loss_sum;
	free(batch.targets);
	return grad;
}

static double distance(const float *x, const float *y, size_t count)
{
	double sum = 0;

	for (size_t i = 0; i < count; i++)
		sum += pow((double)x[i] - (y ? (double)y[i] : 0), 2);
	return sqrt(sum);
}

static int judge_error(double error, double tolerance, const char *what, const char *name,
		       struct error *err)
{
	if (error <= tolerance)
		return 0;
	if (!isfinite(error))
		return error_set(err, "the %s of '%s' is not finite", what, name);
	return error_set(err, "the %s of '%s' differs from the CPU result by %.1f%%", what, name,
			 100 * error);
}

/* Compares each tensor. Terms may cancel in a tensor, as in a bias before normalisation, so its
 * norm counts as at least a quarter of that of an average tensor of its size. */
static int compare_gradients(const struct model *model, const float *got, const float *wanted,
			     double tolerance, const char *type, struct error *err)
{
	size_t all = model_count(model), count;
	const struct tensor *tensor = model_tensors(model, &count);
	double least = distance(wanted, NULL, all) / sqrt((double)all) / 4;
	int status = judge_error(distance(got + all, wanted + all, 1) / (double)wanted[all],
				 tolerance, "loss", type, err);

	for (; count > 0 && status == 0; count--, tensor++) {
		const float *own = wanted + tensor->offset;
		double norm = fmax(distance(own, NULL, tensor->count),
				   least * sqrt((double)tensor->count));

		status = judge_error(distance(got + tensor->offset, own, tensor->count) / norm,
				     tolerance, "gradient", type, err);
	}
	return status;
}

static int test_passes(struct gpu *gpu, const struct test_model *test, double tolerance,
		       struct error *err)
{
	bool replays = test == test_models || strstr(test->type, "attention");
	bool has_base = test->data->lora.rank > 0;
	struct model *on_cpu = NULL, *on_gpu = NULL;
	unsigned char base[2 * BASE_VALUES];
	int status = -1;

	if (test_model_new(&on_cpu, test, NULL, err) == 0 &&
	    test_model_new(&on_gpu, test, gpu, err) == 0 &&
	    (!has_base || attach_base(on_cpu, on_gpu, base, err) == 0)) {
		float *weight = has_base ? draw_floats(model_count(on_cpu), 33, -16, 1 / 64.0f)
					 : exact_weights(on_cpu);
		SCOPED_FREE float *wanted = run_passes(on_cpu, test->data, weight, 1);
		float *got = run_passes(on_gpu, test->data, weight, replays ? GRAPH_PASSES : 1);

		for (int i = 0; i < GPU_STREAMS; i++)
			gpu_wait(gpu, (enum gpu_stream)i);
		if (gpu_check(gpu, err) == 0)
			status = compare_gradients(on_cpu, got, wanted, tolerance, test->type, err);
		free(got);
		free(weight);
	}
	model_free(on_gpu);
	model_free(on_cpu);
	return status;
}

/* `x` has `count` weights, followed by their gradient. */
static int step_on_gpu(struct gpu *gpu, const struct optim_env *env, float *x, size_t count,
		       struct error *err)
{
	struct optim *optim = optim_new(env);
	float *device = NULL;
	int status = -1;

	if (gpu_alloc(gpu, (void **)&device, 2 * count * sizeof(*x), err) == 0 &&
	    optim_move(optim, gpu, err) == 0) {
		gpu_up(gpu, GPU_COMPUTE, device, x, 2 * count * sizeof(*x));
		optim_step(optim, 0, device, device + count);
		gpu_down(gpu, GPU_COMPUTE, x, device, count * sizeof(*x));
		gpu_wait(gpu, GPU_COMPUTE);
		status = gpu_check(gpu, err);
	}
	optim_free(optim);
	gpu_free(gpu, device);
	return status;
}

static int test_optimizer(struct gpu *gpu, const char *name, double tolerance, struct error *err)
{
	enum { ROWS = 8, COUNT = ROWS * WIDTH };
	static const struct tensor matrix = { .shape = { { ROWS, WIDTH }, 2 },
					      .count = COUNT,
					      .hidden = true };
	SCOPED(part_release) struct part optimizer = part_default(&optimizers, name);
	SCOPED(part_release) struct part schedule = part_default(&schedules, "constant");
	struct optim_env env = { .optimizer = &optimizer,
				 .schedule = &schedule,
				 .params = &(struct optim_params){ 0 },
				 .schedule_params = &(struct schedule_params){ 0 },
				 .tensors = &matrix,
				 .tensor_count = 1,
				 .steps = 1,
				 .clip = 1 };
	SCOPED_FREE float *before = draw_floats(2 * COUNT, 64, -31.5f, 1 / 128.0f);
	float wanted[COUNT], got[2 * COUNT];
	struct optim *optim;
	int status;

	if (PART_AS(&optimizer, struct optimizer)->update_matrix)
		tolerance *= 3;		   /* it chains many matrix multiplications */
	*(double *)optimizer.params = 0.5; /* the learning rate */
	memcpy(wanted, before, sizeof(wanted));
	memcpy(got, before, sizeof(got));
	optim = optim_new(&env);
	optim_step(optim, 0, wanted, before + COUNT);
	status = step_on_gpu(gpu, &env, got, COUNT, err);
	if (status == 0)
		status = judge_error(distance(got, wanted, COUNT) / distance(before, wanted, COUNT),
				     tolerance, "update", name, err);
	optim_free(optim);
	return status;
}

int self_test(struct gpu *gpu, const struct json *types, const char *optimizer, struct error *err)
{
	double tolerance = tolerances[gpu_precision(gpu)];

	for (size_t i = 0; i < ARRAY_SIZE(test_models); i++)
		if ((!types || words_json_contain(types, test_models[i].type)) &&
		    test_passes(gpu, &test_models[i], tolerance, err) < 0)
			return -1;
	for (const struct entry *const *entry = optimizers.entries; *entry; entry++)
		if ((!optimizer || strcmp(optimizer, (*entry)->name) == 0) &&
		    test_optimizer(gpu, (*entry)->name, tolerance, err) < 0)
			return -1;
	return 0;
}
