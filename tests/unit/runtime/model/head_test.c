/* The fused head, compared with a linear layer and a separate loss over all positions. */
#include "tests/support/unit.h"

#include "tests/support/head_bench.h"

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
	struct model *model = model_of((struct variant){ .fused = true }, env);
	struct model *separate = model_of((struct variant){ 0 }, env);
	float tokens[] = { 3, 1, 4, 1, 5 }, *weight = xaligned(model_count(model) * sizeof(float));
	const float *found, *expected;

	(void)state;
	model_init(model, weight);
	model_extend(model, weight, tokens, 0, 3);
	found = model_extend(model, weight, tokens + 3, 3, 2);
	expected = model_extend(separate, weight, tokens, 0, 5);
	for (size_t i = 0; i < WORDS; i++)
		assert_true(fabsf(found[i] - expected[i]) < 1e-5f);
	free(weight);
	model_free(model);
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
