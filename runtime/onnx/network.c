/* The layers of a model as operators of ONNX. */
#include "runtime/onnx/network.h"

#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/model/node.h"
#include "runtime/onnx/graph.h"
#include "runtime/onnx/operators.h"

/* Layers other than embeddings take the numbers of words for quantities. */
static const char *value_of(const struct operators_call *call, const char *const *outputs, size_t k)
{
	const char *value = outputs[call->node->from[k] + 1];

	if (call->node->from[k] != FROM_BATCH || !call->model->env.vocabulary ||
	    call->node->layer->takes_tokens)
		return value;
	value = graph_node(call->graph, "Cast", value, NULL, NULL);
	graph_set_integer(call->graph, "to", GRAPH_FLOAT);
	return value;
}

static const char *add_node(const struct operators_call *call, struct error *err)
{
	const struct node *node = call->node;
	operators_add *add = operators_find(node->layer->entry.name);
	const char *out;

	if (call->model->env.lora.rank) {
		error_set(err, "ONNX export does not support LoRA; use --format transformers");
		return NULL;
	}
	if (!add) {
		error_set(err, "cannot export layer '%s': ONNX export does not support '%s'",
			  node->name, node->layer->entry.name);
		return NULL;
	}
	out = add(call);
	return node->relu ? graph_node(call->graph, "Relu", out, NULL, NULL) : out;
}

const char *network_add(struct graph *graph, const struct model *model, const float *weight,
			const char *input, struct shape *shape, struct error *err)
{
	/* outputs[i + 1] is that of node i; FROM_BATCH is -1. */
	const char **outputs = xcalloc(model->node_count + 1, sizeof(*outputs)), *last = input;
	struct operators_call call = { .graph = graph,
				       .model = model,
				       .weight = weight,
				       .tensors = xcalloc(model->tensor_count,
							  sizeof(*call.tensors)) };

	outputs[0] = input;
	*shape = model->env.input;
	for (size_t i = 0; last && i < model->node_count; i++) {
		call.node = &model->nodes[i];
		call.in = value_of(&call, outputs, 0);
		call.in2 = call.node->fed_by > 1 ? value_of(&call, outputs, 1) : NULL;
		last = outputs[i + 1] = add_node(&call, err);
		*shape = call.node->plan.output;
	}
	free(call.tensors);
	free(outputs);
	return last;
}
