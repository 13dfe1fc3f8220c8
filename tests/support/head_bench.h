/* Training steps of a small language model on batches with ignored targets. */
#ifndef DSTRAIN_TESTS_SUPPORT_HEAD_BENCH_H
#define DSTRAIN_TESTS_SUPPORT_HEAD_BENCH_H

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/device/thread_pool.h"
#include "runtime/model/head.h"
#include "runtime/model/layer_params.h"
#include "runtime/model/model.h"
#include "runtime/model/node.h"

enum { SAMPLES = 5, MOST_SAMPLES = 40, POSITIONS = 131, WORDS = 37, WIDTH = 12 };

struct variant {
	bool fused, tied, recompute;
	bool late;    /* the head computes its gradients only in model_backward */
	bool repeats; /* no dropout, so that a GPU can replay graphs */
	size_t micro_batch, threads, words;
	size_t unused; /* outputs of a fused, untied head beyond the vocabulary */
	struct gpu *gpu;
};

static inline int build(const void *params, const struct model_env *env,
			struct model_builder *builder, struct error *err)
{
	const struct variant *v = params;
	const struct embedding_params words = { .width = WIDTH };
	const struct position_params positions = { 0 };
	const struct dropout_params dropout = { .rate = 0.2 };
	const struct attention_params attention = { .heads = 3, .causal = true };
	const struct head_params head = { env->classes + v->unused, v->tied ? "wte.weight" : NULL };
	const struct linear_params linear = { .outputs = head.outputs, .tie = head.tie };
	int mark;

	assert_int_equal(model_add(builder, "wte", "embedding", &words, err), 0);
	assert_int_equal(model_add(builder, "wpe", "positional_embedding", &positions, err), 0);
	mark = model_mark(builder);
	assert_int_equal(model_add(builder, "attn", "attention", &attention, err), 0);
	if (!v->repeats)
		assert_int_equal(model_add(builder, "drop", "dropout", &dropout, err), 0);
	assert_int_equal(model_join(builder, mark, "add", "add", NULL, err), 0);
	assert_int_equal(model_add(builder, "ln_f", "layer_norm", NULL, err), 0);
	if (v->fused)
		return model_add_head(builder, "lm_head", &head, err);
	assert_int_equal(model_add(builder, "lm_head", "linear", &linear, err), 0);
	return model_set_loss(builder, "softmax_cross_entropy", err);
}

static inline struct model *model_of(struct variant v, struct model_env env)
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
	env.masked = true;
	env.gpu = v.gpu;
	env.in_parts = v.micro_batch > 0;
	env.recompute = v.recompute ? MODEL_RECOMPUTE_YES : MODEL_RECOMPUTE_NO;
	if (model_new(&model, &(struct part){ .entry = &preset.entry, .params = &v }, &env, &err) <
	    0)
		fail_msg("%s", err.text);
	return model;
}

/* Sample i has targets at the positions from begin[i] to end[i], except at every seventh.
 * Further samples repeat the spans. */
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

static inline void fill(struct batch *batch, const struct spans *spans, struct score *expected)
{
	for (size_t i = 0; i < spans->count * POSITIONS; i++) {
		size_t sample = i / POSITIONS % SAMPLES, at = i % POSITIONS;
		bool trained = at >= spans->begin[sample] && at < spans->end[sample] && at % 7 != 6;

		batch->x[i] = (float)(i * i % WORDS);
		batch->targets[i] = trained ? (float)(i % 3 ? i * i % WORDS : 5) : BATCH_IGNORED;
		expected->count += trained;
		expected->ignored += !trained;
		expected->padding += at >= spans->end[sample];
	}
}

static inline void ignore(void *arg, size_t offset, size_t count)
{
	(void)arg;
	(void)offset;
	(void)count;
}

static inline struct outcome step(struct variant v, const struct spans *spans)
{
	struct thread_pool *pool = thread_pool_new(v.threads ? v.threads : 1);
	struct model *model = model_of(v, (struct model_env){ .pool = pool });
	struct outcome out = { .count = model_count(model) };
	float x[MOST_SAMPLES * POSITIONS], targets[MOST_SAMPLES * POSITIONS];
	float *weight = xaligned(out.count * sizeof(float));
	struct batch part = { 0 }, batch = { .x = x,
					     .targets = targets,
					     .count = spans->count,
					     .first = 2,
					     .total = 2 + MOST_SAMPLES,
					     .weight_sum = 400,
					     .training = true };

	out.grad = memset(xaligned(out.count * sizeof(float)), 0xff, out.count * sizeof(float));
	fill(&batch, spans, &out.expected);
	model_init(model, weight);
	while (model_micro_batch(model, &batch, &part)) {
		struct score own;

		if (!v.gpu)
			memset(model->arena, 0xff, model->arena_bytes);
		model_forward_training(model, weight, &part, v.late ? NULL : out.grad, &own);
		model_backward(model, weight, &part, out.grad, ignore, NULL);
		score_add(&out.score, &own);
	}
	assert_int_equal(model_check(model, &(struct error){ "" }), 0);
	free(weight);
	model_free(model);
	thread_pool_free(pool);
	return out;
}

static inline void assert_same(const struct outcome *a, const struct outcome *b, double tolerance)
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

#endif
