/* The layers of a model as operators of ONNX. */
#include "runtime/onnx/network.h"

#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/model/stage.h"
#include "runtime/onnx/graph.h"
#include "runtime/onnx/operators.h"

/* Layers other than embeddings take the numbers of words for quantities. */
static const char *value_of(const struct operators_call *call, const char *const *outputs, size_t k)
{
	const char *value = outputs[call->stage->from[k] + 1];

	if (call->stage->from[k] != FROM_BATCH || !call->model->env.vocabulary ||
	    call->stage->layer->takes_tokens)
		return value;
	value = graph_node(call->graph, "Cast", value, NULL, NULL);
	graph_set_integer(call->graph, "to", GRAPH_FLOAT);
	return value;
}

static const char *add_stage(const struct operators_call *call, struct error *err)
{
	const struct stage *stage = call->stage;
	operators_add *add = operators_find(stage->layer->entry.name);
	const char *out;

	if (call->model->env.lora.rank) {
		error_set(err, "ONNX export does not support LoRA; use --format transformers");
		return NULL;
	}
	if (!add) {
		error_set(err, "cannot export layer '%s': ONNX export does not support '%s'",
			  stage->name, stage->layer->entry.name);
		return NULL;
	}
	out = add(call);
	return stage->relu ? graph_node(call->graph, "Relu", out, NULL, NULL) : out;
}

const char *network_add(struct graph *graph, const struct model *model, const float *weight,
			const char *input, struct shape *shape, struct error *err)
{
	/* outputs[i + 1] is that of stage i; FROM_BATCH is -1. */
	const char **outputs = xcalloc(model->stage_count + 1, sizeof(*outputs)), *last = input;
	struct operators_call call = { .graph = graph,
				       .model = model,
				       .weight = weight,
				       .tensors = xcalloc(model->tensor_count,
							  sizeof(*call.tensors)) };

	outputs[0] = input;
	*shape = model->env.input;
	for (size_t i = 0; last && i < model->stage_count; i++) {
		call.stage = &model->stages[i];
		call.in = value_of(&call, outputs, 0);
		call.in2 = call.stage->fed_by > 1 ? value_of(&call, outputs, 1) : NULL;
		last = outputs[i + 1] = add_stage(&call, err);
		*shape = call.stage->plan.output;
	}
	free(call.tensors);
	free(outputs);
	return last;
}
