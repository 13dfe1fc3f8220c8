/* The fused head, compared with a linear layer and a separate loss over all positions. */
#include "tests/support/unit.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/device/thread_pool.h"
#include "runtime/model/head.h"
#include "runtime/model/layer_params.h"
#include "runtime/model/stage.h"

enum { SAMPLES = 5, POSITIONS = 131, WORDS = 37, WIDTH = 12 };

struct variant {
	bool fused, tied, recompute;
	bool late; /* the head computes its gradients only in model_backward */
	size_t micro_batch, threads, words;
};

static int build(const void *params, const struct model_env *env, struct model_builder *builder,
		 struct error *err)
{
	const struct variant *v = params;
	const struct embedding_params words = { .width = WIDTH };
	const struct position_params positions = { 0 };
	const struct dropout_params dropout = { .rate = 0.2 };
	const struct attention_params attention = { .heads = 3, .causal = true };
	const struct head_params head = { env->classes, v->tied ? "wte.weight" : NULL };
	const struct linear_params linear = { .outputs = head.outputs, .tie = head.tie };
	int mark;

	assert_int_equal(model_add(builder, "wte", "embedding", &words, err), 0);
	assert_int_equal(model_add(builder, "wpe", "positional_embedding", &positions, err), 0);
	mark = model_mark(builder);
	assert_int_equal(model_add(builder, "attn", "attention", &attention, err), 0);
	assert_int_equal(model_add(builder, "drop", "dropout", &dropout, err), 0);
	assert_int_equal(model_join(builder, mark, "add", "add", NULL, err), 0);
	assert_int_equal(model_add(builder, "ln_f", "layer_norm", NULL, err), 0);
	if (v->fused)
		return model_add_head(builder, "lm_head", &head, err);
	assert_int_equal(model_add(builder, "lm_head", "linear", &linear, err), 0);
	return model_set_loss(builder, "softmax_cross_entropy", err);
}

static struct model *model_of(struct variant v, struct model_env env)
{
	static const struct preset preset = { .entry.name = "test",
					      .extends = true,
					      .build = build };
	struct model *model;
	struct error err;

	env.input = (struct shape){ .dim = { POSITIONS }, .rank = 1 };
	env.labels = POSITIONS;
	env.classes = env.vocabulary = v.words ? v.words : WORDS;
	env.max_batch = v.micro_batch ? v.micro_batch : SAMPLES;
	env.in_parts = v.micro_batch > 0;
	env.recompute = v.recompute ? MODEL_RECOMPUTE_YES : MODEL_RECOMPUTE_NO;
	if (model_new(&model, &(struct part){ .entry = &preset.entry, .params = &v }, &env, &err) <
	    0)
		fail_msg("%s", err.text);
	return model;
}

/* Sample i has targets at the positions from begin[i] to end[i], except at every seventh. */
struct spans {
	size_t count, begin[SAMPLES], end[SAMPLES];
};

static const struct spans all_spans[] = {
	{ 5, { 0, 0, 9, 0, 40 }, { 131, 0, 120, 1, 130 } }, /* two chunks */
	{ 4, { 0, 0, 3, 17 }, { 0, 0, 6, 20 } },	    /* starts without targets */
	{ 3 },
	{ 0 },
};

struct outcome {
	struct score score, expected;
	size_t count;
	float *grad;
};

static void fill(struct batch *batch, const struct spans *spans, struct score *expected)
{
	for (size_t i = 0; i < spans->count * POSITIONS; i++) {
		size_t sample = i / POSITIONS, at = i % POSITIONS;
		bool trained = at >= spans->begin[sample] && at < spans->end[sample] && at % 7 != 6;

		batch->x[i] = (float)(i * i % WORDS);
		batch->targets[i] = trained ? (float)(i % 3 ? i * i % WORDS : 5) : BATCH_IGNORED;
		expected->count += trained;
		expected->ignored += !trained;
		expected->padding += at >= spans->end[sample];
	}
}

static void ignore(void *arg, size_t offset, size_t count)
{
	(void)arg;
	(void)offset;
	(void)count;
}

static struct outcome step(struct variant v, const struct spans *spans)
{
	struct thread_pool *pool = thread_pool_new(v.threads ? v.threads : 1);
	struct model *model = model_of(v, (struct model_env){ .pool = pool });
	struct outcome out = { .count = model_count(model) };
	float x[SAMPLES * POSITIONS], targets[SAMPLES * POSITIONS];
	float *weight = xaligned(out.count * sizeof(float));
	struct batch part = { 0 }, batch = { .x = x,
					     .targets = targets,
					     .count = spans->count,
					     .first = 2,
					     .total = 9,
					     .weight_sum = 400,
					     .training = true };

	out.grad = memset(xaligned(out.count * sizeof(float)), 0xff, out.count * sizeof(float));
	fill(&batch, spans, &out.expected);
	model_init(model, weight);
	while (model_part(model, &batch, &part)) {
		struct score own;

		memset(model->arena, 0xff, model->arena_bytes);
		model_forward_training(model, weight, &part, v.late ? NULL : out.grad, &own);
		model_backward(model, weight, &part, out.grad, ignore, NULL);
		score_add(&out.score, &own);
	}
	free(weight);
	model_free(model);
	thread_pool_free(pool);
	return out;
}

static void assert_same(const struct outcome *a, const struct outcome *b, double tolerance)
{
	assert_int_equal(a->score.count, a->expected.count);
	assert_int_equal(a->score.ignored, a->expected.ignored);
	assert_int_equal(a->score.padding, a->expected.padding);
	assert_int_equal(a->score.correct, b->score.correct);
	assert_true(fabs(a->score.loss_sum - b->score.loss_sum) <= tolerance * b->score.loss_sum);
	assert_int_equal(a->count, b->count);
	for (size_t i = 0; i < a->count; i++)
		if (!(fabs(a->grad[i] - b->grad[i]) <= tolerance))
			fail_msg("gradient %zu is %g, not %g", i, a->grad[i], b->grad[i]);
}

static void scores_and_gradients_equal_those_of_separate_layers(void **state)
{
	(void)state;
	for (size_t i = 0; i < 2 * ARRAY_SIZE(all_spans); i++) {
		const struct spans *spans = &all_spans[i / 2];
		struct outcome separate = step((struct variant){ .tied = i % 2 }, spans);

		for (size_t k = 0; k < 12; k++) {
			struct outcome fused = step((struct variant){ .fused = true,
								      .tied = i % 2,
								      .recompute = k & 1,
								      .late = k & 2,
								      .micro_batch = k / 4 },
						    spans);

			assert_same(&fused, &separate, 1e-5);
			free(fused.grad);
		}
		free(separate.grad);
	}
}

static void any_number_of_threads_gives_the_same_bits(void **state)
{
	struct outcome one = step((struct variant){ .fused = true }, all_spans);
	struct outcome three = step((struct variant){ .fused = true, .threads = 3 }, all_spans);

	(void)state;
	assert_same(&three, &one, 0);
	free(one.grad);
	free(three.grad);
}

static void decoding_returns_the_logits_of_the_last_token(void **state)
{
	const struct model_env env = { .forward_only = true, .extends = true };
	struct model *fused = model_of((struct variant){ .fused = true }, env);
	struct model *separate = model_of((struct variant){ 0 }, env);
	float tokens[] = { 3, 1, 4, 1, 5 }, *weight = xaligned(model_count(fused) * sizeof(float));
	const float *found, *expected;

	(void)state;
	model_init(fused, weight);
	model_extend(fused, weight, tokens, 0, 3);
	found = model_extend(fused, weight, tokens + 3, 3, 2);
	expected = model_extend(separate, weight, tokens, 0, 5);
	for (size_t i = 0; i < WORDS; i++)
		assert_true(fabsf(found[i] - expected[i]) < 1e-5f);
	free(weight);
	model_free(fused);
	model_free(separate);
}

/* The arena holds one chunk of logits, and no second gradient for micro-batches. */
static void memory_grows_with_the_vocabulary_by_one_chunk(void **state)
{
	const struct variant v = { .fused = true, .micro_batch = 4, .words = 150000 };
	struct model *model = model_of(v, (struct model_env){ .plan_only = true });

	(void)state;
	assert_true(model_arena_bytes(model) < (128 + WIDTH) * v.words * sizeof(float));
	model_free(model);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(scores_and_gradients_equal_those_of_separate_layers),
		cmocka_unit_test(any_number_of_threads_gives_the_same_bits),
		cmocka_unit_test(decoding_returns_the_logits_of_the_last_token),
		cmocka_unit_test(memory_grows_with_the_vocabulary_by_one_chunk),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
