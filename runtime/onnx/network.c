/* The layers of a model as ONNX operators. To add a layer, add a row to the table. */
#include "runtime/onnx/network.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/device/norm.h"
#include "runtime/model/layer_params.h"
#include "runtime/model/node.h"
#include "runtime/onnx/graph.h"

/* One layer of a model, whose inputs are already in the graph. */
struct operators_call {
	struct graph *graph;
	const struct model *model;
	const float *weight;  /* all parameters of the model */
	const char **tensors; /* [tensor_count] graph name of each tensor; NULL: not added yet */
	const struct node *node;
	const char *in, *in2; /* in2: second input, if the layer has two */
};

/* Added to the score of a later position, whose share of attention is 0 then. */
#define MASKED -1e30f

/* The layer's tensor `i`, which several layers may share. */
static const char *tensor(const struct operators_call *call, size_t i)
{
	size_t index = call->node->tensor[i];
	const struct tensor *about = &call->model->tensors[index];

	if (!call->tensors[index])
		call->tensors[index] = graph_floats(call->graph, about->name, &about->shape,
						    call->weight + about->offset);
	return call->tensors[index];
}

/* The same numbers in another shape. */
static const char *reshaped(const struct operators_call *call, size_t i, struct shape shape)
{
	size_t offset = call->model->tensors[call->node->tensor[i]].offset;

	return graph_floats(call->graph, NULL, &shape, call->weight + offset);
}

static const char *reshape(struct graph *graph, const char *in, const int64_t *dims, size_t count)
{
	return graph_node(graph, "Reshape", in, graph_integers(graph, dims, count), NULL);
}

static const char *transpose(struct graph *graph, const char *in, const int64_t *order,
			     size_t count)
{
	const char *out = graph_node(graph, "Transpose", in, NULL, NULL);

	graph_set_integers(graph, "perm", order, count);
	return out;
}

/* y = x W^T + b of each row of a sequence; `bias` may be NULL. */
static const char *add_rows(struct graph *graph, const char *in, const char *weight,
			    const char *bias)
{
	static const int64_t swapped[] = { 1, 0 };
	const char *factor = transpose(graph, weight, swapped, ARRAY_SIZE(swapped));
	const char *out = graph_node(graph, "MatMul", in, factor, NULL);

	return bias ? graph_node(graph, "Add", out, bias, NULL) : out;
}

static const char *add_same(const struct operators_call *call)
{
	return call->in;
}

static const char *add_linear(const struct operators_call *call)
{
	const struct linear_params *linear = call->node->params;
	const char *bias = linear->bias ? tensor(call, 1) : NULL, *out;

	if (call->node->input.rank == 2)
		return add_rows(call->graph, call->in, tensor(call, 0), bias);
	out = graph_node(call->graph, "Gemm",
			 graph_node(call->graph, "Flatten", call->in, NULL, NULL), tensor(call, 0),
			 bias);
	graph_set_integer(call->graph, "transB", 1);
	return out;
}

/* Attributes of a window that moves over images. */
static void set_window(struct graph *graph, size_t kernel, size_t stride, size_t padding)
{
	int64_t side = (int64_t)kernel, step = (int64_t)stride, pad = (int64_t)padding;

	graph_set_integers(graph, "kernel_shape", (const int64_t[]){ side, side }, 2);
	graph_set_integers(graph, "strides", (const int64_t[]){ step, step }, 2);
	graph_set_integers(graph, "pads", (const int64_t[]){ pad, pad, pad, pad }, 4);
}

static const char *add_conv2d(const struct operators_call *call)
{
	const struct conv2d_params *conv = call->node->params;
	const char *out = graph_node(call->graph, "Conv", call->in, tensor(call, 0),
				     conv->bias ? tensor(call, 1) : NULL);

	set_window(call->graph, conv->kernel, conv->stride, conv->padding);
	graph_set_integer(call->graph, "group", (int64_t)conv->groups);
	return out;
}

static const char *add_pool(const struct operators_call *call, const char *operator)
{
	const struct pool2d_params *pool = call->node->params;
	const char *out = graph_node(call->graph, operator, call->in, NULL, NULL);

	set_window(call->graph, pool->kernel, pool->stride ? pool->stride : pool->kernel,
		   pool->padding);
	return out;
}

static const char *add_max_pool2d(const struct operators_call *call)
{
	return add_pool(call, "MaxPool");
}

static const char *add_avg_pool2d(const struct operators_call *call)
{
	const char *out = add_pool(call, "AveragePool");

	graph_set_integer(call->graph, "count_include_pad", 1);
	return out;
}

static const char *add_global_avg_pool(const struct operators_call *call)
{
	const char *out = graph_node(call->graph, "GlobalAveragePool", call->in, NULL, NULL);

	return graph_node(call->graph, "Flatten", out, NULL, NULL);
}

/* Channels are the second dimension in ONNX, and the last one of a sequence here. */
static const char *add_batch_norm(const struct operators_call *call)
{
	static const int64_t swapped[] = { 0, 2, 1 };
	const struct batch_norm_params *norm = call->node->params;
	bool sequence = call->node->input.rank == 2;
	const char *in = sequence ? transpose(call->graph, call->in, swapped, 3) : call->in;
	const char *inputs[] = { in, tensor(call, 0), tensor(call, 1), tensor(call, 2),
				 tensor(call, 3) };
	const char *out =
		graph_node_of(call->graph, "BatchNormalization", inputs, ARRAY_SIZE(inputs));

	graph_set_float(call->graph, "epsilon", norm->eps);
	return sequence ? transpose(call->graph, out, swapped, 3) : out;
}

/* Groups are normalised as if they were channels. */
static const char *add_group_norm(const struct operators_call *call)
{
	const struct group_norm_params *norm = call->node->params;
	const struct shape *input = &call->node->input;
	struct shape groups = { .dim = { norm->groups }, .rank = 1 }, channels = *input;
	float *ones = graph_memory(call->graph, norm->groups * sizeof(*ones));
	const float *zeros = graph_memory(call->graph, norm->groups * sizeof(*zeros));
	int64_t back[SHAPE_DIMS + 1] = { -1 };
	const char *out;

	for (size_t i = 0; i < norm->groups; i++)
		ones[i] = 1;
	for (size_t i = 0; i < input->rank; i++)
		back[i + 1] = (int64_t)input->dim[i];
	for (size_t i = 1; i < input->rank; i++)
		channels.dim[i] = 1;
	out = reshape(call->graph, call->in, (const int64_t[]){ 0, (int64_t)norm->groups, -1 }, 3);
	out = graph_node(call->graph, "InstanceNormalization", out,
			 graph_floats(call->graph, NULL, &groups, ones),
			 graph_floats(call->graph, NULL, &groups, zeros));
	graph_set_float(call->graph, "epsilon", norm->eps);
	out = reshape(call->graph, out, back, input->rank + 1);
	out = graph_node(call->graph, "Mul", out, reshaped(call, 0, channels), NULL);
	return graph_node(call->graph, "Add", out, reshaped(call, 1, channels), NULL);
}

static const char *add_layer_norm(const struct operators_call *call)
{
	const char *out = graph_node(call->graph, "LayerNormalization", call->in, tensor(call, 0),
				     tensor(call, 1));

	graph_set_integer(call->graph, "axis", -1);
	graph_set_float(call->graph, "epsilon", LAYER_NORM_EPSILON);
	return out;
}

static const char *scaled(struct graph *graph, const char *in, double factor)
{
	return graph_node(graph, "Mul", in, graph_float(graph, (float)factor), NULL);
}

/* x/2 (1 + erf(x / sqrt 2)), or x/2 (1 + tanh(sqrt(2 / pi) (x + 0.044715 x^3))) */
static const char *add_gelu(const struct operators_call *call)
{
	const struct gelu_params *gelu = call->node->params;
	struct graph *graph = call->graph;
	const char *x = call->in, *out;

	if (gelu->approximate > 0) {
		out = graph_node(graph, "Mul", x, x, NULL);
		out = graph_node(graph, "Mul", out, x, NULL);
		out = graph_node(graph, "Add", x, scaled(graph, out, 0.044715), NULL);
		out = scaled(graph, out, sqrt(2 / acos(-1)));
		out = graph_node(graph, "Tanh", out, NULL, NULL);
	} else {
		out = graph_node(graph, "Erf", scaled(graph, x, sqrt(0.5)), NULL, NULL);
	}
	out = graph_node(graph, "Add", out, graph_float(graph, 1), NULL);
	return scaled(graph, graph_node(graph, "Mul", out, x, NULL), 0.5);
}

static const char *add_embedding(const struct operators_call *call)
{
	return graph_node(call->graph, "Gather", tensor(call, 0), call->in, NULL);
}

static const char *add_positional_embedding(const struct operators_call *call)
{
	return graph_node(call->graph, "Add", call->in, tensor(call, 0), NULL);
}

/* Embeddings are weighted by the numbers of occurrences; a sample without words is 0. */
static const char *add_embedding_bag(const struct operators_call *call)
{
	static const int64_t columns[] = { 1 };
	const struct embedding_bag_params *bag = call->node->params;
	struct graph *graph = call->graph;
	const char *sum = graph_node(graph, "MatMul", call->in, tensor(call, 0), NULL);
	const char *count, *none, *zero;

	if (bag->mode == BAG_SUM)
		return sum;
	zero = graph_float(graph, 0);
	count = graph_node(graph, "ReduceSum", call->in,
			   graph_integers(graph, columns, ARRAY_SIZE(columns)), NULL);
	none = graph_node(graph, "Equal", count, zero, NULL);
	return graph_node(graph, "Where", none, zero, graph_node(graph, "Div", sum, count, NULL));
}

/* 0 for positions up to its own, MASKED for later ones. */
static const char *add_mask(struct graph *graph, size_t positions)
{
	struct shape shape = { .dim = { positions, positions }, .rank = 2 };
	float *mask = graph_memory(graph, positions * positions * sizeof(*mask));

	for (size_t i = 0; i < positions; i++)
		for (size_t j = i + 1; j < positions; j++)
			mask[i * positions + j] = MASKED;
	return graph_floats(graph, NULL, &shape, mask);
}

/* softmax(q k^T / sqrt(width of a head)) v, where queries, keys and values are the thirds of a row.
 */
static const char *add_attention(const struct operators_call *call)
{
	static const int64_t heads_first[] = { 0, 2, 1, 3 }, keys_last[] = { 0, 2, 3, 1 };
	const struct attention_params *params = call->node->params;
	size_t positions = call->node->input.dim[0], width = call->node->input.dim[1];
	int64_t heads = (int64_t)params->heads, each = (int64_t)width / heads;
	struct graph *graph = call->graph;
	const char *part[3], *out;

	out = add_rows(graph, call->in, tensor(call, 0), params->bias ? tensor(call, 2) : NULL);
	out = reshape(graph, out, (const int64_t[]){ 0, 0, 3 * heads, each }, 4);
	for (int64_t i = 0; i < 3; i++) {
		const char *inputs[] = {
			out, graph_integers(graph, (const int64_t[]){ i * heads }, 1),
			graph_integers(graph, (const int64_t[]){ (i + 1) * heads }, 1),
			graph_integers(graph, (const int64_t[]){ 2 }, 1)
		};

		part[i] = graph_node_of(graph, "Slice", inputs, ARRAY_SIZE(inputs));
		part[i] = transpose(graph, part[i], i == 1 ? keys_last : heads_first, 4);
	}
	out = graph_node(graph, "MatMul", part[0], part[1], NULL);
	out = scaled(graph, out, 1 / sqrt((double)each));
	if (params->causal)
		out = graph_node(graph, "Add", out, add_mask(graph, positions), NULL);
	out = graph_node(graph, "Softmax", out, NULL, NULL);
	out = transpose(graph, graph_node(graph, "MatMul", out, part[2], NULL), heads_first, 4);
	out = reshape(graph, out, (const int64_t[]){ 0, 0, (int64_t)width }, 3);
	return add_rows(graph, out, tensor(call, 1), params->bias ? tensor(call, 3) : NULL);
}

static const struct {
	const char *layer;
	const char *(*add)(const struct operators_call *call); /* returns the output */
	const char *plain; /* replaces `add`: one operator, without attributes or weights */
} rows[] = {
	{ "linear", add_linear },
	{ "conv2d", add_conv2d },
	{ "embedding_bag", add_embedding_bag },
	{ "embedding", add_embedding },
	{ "positional_embedding", add_positional_embedding },
	{ "attention", add_attention },
	{ "relu", .plain = "Relu" },
	{ "tanh", .plain = "Tanh" },
	{ "sigmoid", .plain = "Sigmoid" },
	{ "gelu", add_gelu },
	{ "max_pool2d", add_max_pool2d },
	{ "avg_pool2d", add_avg_pool2d },
	{ "global_avg_pool", add_global_avg_pool },
	{ "flatten", .plain = "Flatten" },
	{ "batch_norm", add_batch_norm },
	{ "group_norm", add_group_norm },
	{ "layer_norm", add_layer_norm },
	{ "dropout", add_same },
	{ "add", .plain = "Add" },
};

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
	size_t i = 0;
	const char *out;

	if (call->model->env.lora.rank) {
		error_set(err, "ONNX export does not support LoRA; use --format transformers");
		return NULL;
	}
	while (i < ARRAY_SIZE(rows) && strcmp(rows[i].layer, node->layer->entry.name) != 0)
		i++;
	if (i == ARRAY_SIZE(rows)) {
		error_set(err, "cannot export layer '%s': ONNX export does not support '%s'",
			  node->name, node->layer->entry.name);
		return NULL;
	}
	out = rows[i].add ? rows[i].add(call)
			  : graph_node(call->graph, rows[i].plain, call->in, call->in2, NULL);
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
