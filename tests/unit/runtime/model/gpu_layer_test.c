/* Every layer on a GPU, compared with the CPU. */
#include "tests/support/unit.h"

#include "runtime/model/gpu_layer.h"
#include "runtime/model/gpu_rows.h"
#include "tests/support/gpu.h"
#include "tests/support/layer_trials.h"

static struct gpu *gpu;
static size_t compared;
static size_t context; /* planned length of sequences; 0: that of the input */

/* A bench's arrays on the GPU. */
struct there {
	struct layer_plan plan;
	struct layer_call call;
	struct gpu_rows rows;
	float *tensor[LAYER_TENSORS], *grad[LAYER_TENSORS];
	float *in, *in2, *out, *dout, *din, *din2;
	size_t in_bytes, out_bytes;
};

static void there_init(struct there *t, struct bench *b, const struct gpu_layer *layer)
{
	const struct model_env env = { .max_batch = b->trial.batch, .gpu = gpu };
	struct shape planned = b->trial.input;
	struct error err = { "" };

	*t = (struct there){ .plan = b->plan, .call = *bench_call(b) };
	planned.dim[0] = context ? context : planned.dim[0];
	if (layer->plan)
		layer->plan(b->part.params, &planned, &env, &t->plan);
	t->in_bytes = b->call.batch * b->call.inputs * sizeof(float);
	t->out_bytes = b->call.batch * b->call.outputs * sizeof(float);
	t->in = gpu_copied(gpu, b->in, t->in_bytes);
	t->in2 = gpu_copied(gpu, b->in2, t->in_bytes);
	t->out = gpu_copied(gpu, NULL, t->out_bytes);
	t->dout = gpu_copied(gpu, b->dout, t->out_bytes);
	t->din = gpu_copied(gpu, NULL, t->in_bytes);
	t->din2 = gpu_copied(gpu, NULL, t->in_bytes);
	for (size_t i = 0; i < b->plan.tensors; i++) {
		t->tensor[i] = gpu_copied(gpu, b->tensor[i], b->count[i] * sizeof(float));
		t->grad[i] = gpu_copied(gpu, NULL, b->count[i] * sizeof(float));
	}
	t->rows.gpu = gpu;
	if (b->trial.sparse && gpu_rows_load(&t->rows, b->rows, b->call.batch, &err) < 0)
		fail_msg("%s", err.text);
	t->call.gpu = gpu;
	t->call.device_rows = b->trial.sparse ? &t->rows.resident : NULL;
	t->call.plan = &t->plan;
	t->call.weight = (const float *const *)t->tensor;
	t->call.grad = t->grad;
	t->call.in2 = b->layer->joins ? t->in2 : NULL;
	t->call.din2 = b->layer->joins ? t->din2 : NULL;
	t->call.scratch = gpu_copied(gpu, NULL, b->call.batch * t->plan.scratch_bytes);
	t->call.kept = gpu_copied(gpu, NULL, t->plan.kept_bytes);
	t->call.temp = gpu_copied(gpu, NULL, t->plan.temp_bytes);
}

static void there_release(struct there *t, const struct bench *b)
{
	float *arrays[] = { t->in, t->in2, t->out, t->dout, t->din, t->din2 };

	for (size_t i = 0; i < ARRAY_SIZE(arrays); i++)
		gpu_free(gpu, arrays[i]);
	for (size_t i = 0; i < b->plan.tensors; i++) {
		gpu_free(gpu, t->tensor[i]);
		gpu_free(gpu, t->grad[i]);
	}
	gpu_free(gpu, t->call.scratch);
	gpu_free(gpu, t->call.kept);
	gpu_free(gpu, t->call.temp);
	gpu_rows_release(&t->rows);
}

/* Numbers that are all tiny are the rounding errors of terms that cancel, as in the gradient of a
 * single number that is normalised. */
static float magnitude(const float *x, size_t count)
{
	float most = 0;

	for (size_t i = 0; i < count; i++)
		most = fmaxf(most, fabsf(x[i]));
	return most < 1e-4f ? 10 : fmaxf(most, 1);
}

/* Relative to the largest number: sums have another order. */
static void compare(const struct bench *b, const char *what, const float *wanted,
		    const float *there, size_t count)
{
	float *got = xaligned(count * sizeof(*got)), most = magnitude(wanted, count);

	gpu_fetched(gpu, got, there, count * sizeof(*got));
	for (size_t i = 0; i < count; i++)
		if (!(fabsf(got[i] - wanted[i]) <= 4e-6f * most))
			fail_msg("%s%s: %s %zu is %g on the GPU, %g on the processor",
				 b->layer->entry.name, b->trial.relu ? " + relu" : "", what, i,
				 (double)got[i], (double)wanted[i]);
	free(got);
}

static void compare_both(struct bench *b)
{
	const struct gpu_layer *layer = gpu_layer_find(b->layer->entry.name);
	bool reads_out = b->layer->reads_out || b->call.relu, derives = bench_has_gradient(b);
	struct error err = { "" };
	struct there t;

	if (!layer)
		fail_msg("%s has no GPU kernels; see .github/CONTRIBUTING.md",
			 b->layer->entry.name);
	there_init(&t, b, layer);
	bench_forward(b);
	t.call.in = b->trial.sparse ? NULL : t.in;
	t.call.out = t.out;
	layer->forward(&t.call);
	compare(b, "output", b->out, t.out, t.out_bytes / sizeof(float));
	bench_backward(b);
	t.call.in = b->layer->reads_in ? t.call.in : NULL;
	t.call.out = reads_out ? t.out : NULL;
	t.call.dout = t.dout;
	t.call.din = derives ? t.din : NULL;
	layer->backward(&t.call);
	if (derives)
		compare(b, "input gradient", b->din, t.din, t.in_bytes / sizeof(float));
	if (derives && b->layer->joins)
		compare(b, "second input gradient", b->din2, t.din2, t.in_bytes / sizeof(float));
	for (size_t i = 0; i < b->plan.tensors; i++)
		compare(b, b->plan.tensor[i].suffix, b->grad[i], t.grad[i], b->count[i]);
	if (gpu_check(gpu, &err) < 0)
		fail_msg("%s: %s", b->layer->entry.name, err.text);
	there_release(&t, b);
	compared++;
}

/* Several options at a time. */
static void options_compute_the_same_together(void **state)
{
	static const struct {
		const char *layer, *options[11];
	} variants[] = {
		{ "conv2d", { "channels", "4", "groups", "2", "padding", "1" } },
		{ "conv2d", { "channels", "8", "groups", "4", "kernel", "2", "bias", "no" } },
		{ "conv2d", { "channels", "3", "groups", "3", "padding", "2", "stride", "2" } },
		{ "conv2d", { "channels", "2", "kernel", "1", "stride", "3" } },
		{ "max_pool2d", { "kernel", "3", "stride", "2", "padding", "1" } },
		{ "avg_pool2d", { "kernel", "3", "stride", "1", "padding", "1" } },
	};
	size_t before = compared;

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(variants); i++)
		assert_true(try_inputs(registry_find(&layers, variants[i].layer),
				       variants[i].options, BENCH_BATCH, compare_both) > 0);
	assert_true(compared > before + ARRAY_SIZE(variants));
}

static void large_inputs_compute_the_same_in_parts(void **state)
{
	static const struct {
		const char *layer, *options[11];
		struct shape input;
	} large[] = {
		/* more than the temp memory of a convolution holds */
		{ "conv2d", { "channels", "1", "kernel", "16" }, { { 4, 80, 72 }, 3 } },
		/* the positions and the heads' channels are padded */
		{ "attention", { "heads", "2", "causal", "no" }, { { 150, 12 }, 2 } },
		{ "attention", { "heads", "2", "causal", "yes" }, { { 150, 12 }, 2 } },
		/* each thread sums several rows of dy, and two blocks share its columns */
		{ "linear", { "outputs", "11" }, { { 700, 3 }, 2 } },
		/* column sums in two stages, with two blocks of columns */
		{ "layer_norm", { NULL }, { { 53, 131 }, 2 } },
		{ "rms_norm", { "eps", "0.1" }, { { 53, 131 }, 2 } },
		{ "gated_mlp", { "width", "37" }, { { 9, 13 }, 2 } },
		/* groups of three heads; the norms' column sums have two stages */
		{ "rotary_attention",
		  { "heads", "6", "kv_heads", "2", "head_dim", "6", "qk_norm", "yes", "bias",
		    "all" },
		  { { 27, 11 }, 2 } },
		/* two launches fill the table of angles */
		{ "rotary_attention",
		  { "heads", "2", "kv_heads", "1", "head_dim", "72", "bias", "qkv" },
		  { { 8, 5 }, 2 } },
		/* two strips of queries, without kept probabilities */
		{ "rotary_attention", { NULL }, { { 270, 4 }, 2 } },
	};

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(large); i++) {
		const struct trial trial = { .entry = registry_find(&layers, large[i].layer),
					     .options = large[i].options,
					     .input = large[i].input,
					     .batch = 5,
					     .training = true };

		assert_true(try_layer(&trial, compare_both));
	}
}

/* A shorter sequence may need padding, or be short enough to keep its probabilities. */
static void rotary_attention_takes_sequences_shorter_than_planned(void **state)
{
	static const char *const options[] = {
		"heads", "2", "kv_heads", "1", "qk_norm", "yes", NULL
	};
	static const size_t lengths[][2] = { { 16, 15 }, { 16, 8 }, { 16, 1 }, { 600, 13 } };

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(lengths); i++) {
		const struct trial trial = { .entry = registry_find(&layers, "rotary_attention"),
					     .options = options,
					     .input = { { lengths[i][1], 16 }, 2 },
					     .batch = 3,
					     .training = true };

		context = lengths[i][0];
		assert_true(try_layer(&trial, compare_both));
		context = 0;
	}
}

static void every_layer_computes_the_same_on_a_gpu(void **state)
{
	(void)state;
	for_each_layer(compare_both);
	assert_true(compared > 100);
}

static void orders_of_threads_and_streams_do_not_matter(void **state)
{
	gpu_reorder(every_layer_computes_the_same_on_a_gpu, state);
}

static void gelu_of_a_large_input_is_its_relu(void **state)
{
	enum { COUNT = 64 };
	float x[COUNT] = { 1000 }, y[COUNT];

	(void)state;
	for (size_t i = 1; i < COUNT; i++)
		x[i] = x[i - 1] * -1.2f;
	for (uint32_t function = MAP_GELU; function <= MAP_GELU_TANH; function++) {
		struct gpu_array array = gpu_array(gpu_copied(gpu, x, sizeof(x)), false);

		gpu_launch_quads(gpu, GPU_map, COUNT,
				 &(struct map_call){ array, array, COUNT, function });
		gpu_fetched(gpu, y, array.at, sizeof(y));
		for (size_t i = 0; i < COUNT; i++)
			assert_true(y[i] == (x[i] > 0 ? x[i] : 0));
		gpu_free(gpu, array.at);
	}
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_layer_computes_the_same_on_a_gpu),
		cmocka_unit_test(orders_of_threads_and_streams_do_not_matter),
		cmocka_unit_test(gelu_of_a_large_input_is_its_relu),
		cmocka_unit_test(options_compute_the_same_together),
		cmocka_unit_test(large_inputs_compute_the_same_in_parts),
		cmocka_unit_test(rotary_attention_takes_sequences_shorter_than_planned),
	};

	(void)argc;
	gpu_play(argv, "gpu");
	gpu = gpu_opened();
	return cmocka_run_group_tests(tests, NULL, NULL);
}
