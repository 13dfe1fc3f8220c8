/* Every layer in the registry computes the same in onnxruntime, unless it is refused. */
#include "tests/support/unit.h"

#include "tests/support/layer_trials.h"
#include "tests/support/onnx.h"

/* The layer as a model of its own; both inputs of one that joins are the batch. */
static void write_layer(struct bench *b)
{
	struct tensor tensors[LAYER_TENSORS] = { 0 };
	char name[] = "test";
	struct node node = { .layer = b->layer,
			     .name = name,
			     .params = b->part.params,
			     .from = { FROM_BATCH, FROM_BATCH },
			     .fed_by = b->layer->joins ? 2 : 1,
			     .input = b->trial.input,
			     .plan = b->plan,
			     .relu = b->trial.relu };
	struct model model = { .nodes = &node,
			       .node_count = 1,
			       .tensors = tensors,
			       .tensor_count = b->plan.tensors,
			       .env = { .input = b->trial.input,
					.vocabulary = b->trial.words ? BENCH_WORDS : 0 } };
	float *weight = NULL;
	size_t count = 0;

	for (size_t i = 0; i < b->plan.tensors; i++) {
		weight = xrealloc(weight, count + b->count[i], sizeof(*weight));
		memcpy(weight + count, b->tensor[i], b->count[i] * sizeof(*weight));
		node.tensor[i] = i;
		tensors[i] = (struct tensor){ .shape = b->plan.tensor[i].shape, .offset = count };
		snprintf(tensors[i].name, sizeof(tensors[i].name), "%s", b->plan.tensor[i].suffix);
		count += b->count[i];
	}
	memcpy(b->in2, b->in, b->call.batch * b->call.inputs * sizeof(*b->in));
	b->call.training = false;
	bench_forward(b);
	case_write(b->layer->entry.name, &model, weight, b->call.batch, b->in, b->out);
	free(weight);
}

static void every_layer_is_the_same_in_onnxruntime(void **state)
{
	(void)state;
	for (size_t e = 0; layers.entries[e]; e++) {
		try_inputs(layers.entries[e], NULL, BENCH_BATCH, write_layer);
		try_options(layers.entries[e], write_layer);
	}
	cases_compare();
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(every_layer_is_the_same_in_onnxruntime),
	};

	return cmocka_run_group_tests(tests, cases_start, scratch_remove);
}
