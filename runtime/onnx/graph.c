/* A graph of ONNX operators, to be written as a file. */
#include "runtime/onnx/graph.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/file.h"
#include "runtime/onnx/graph.pb-c.h"

/* ONNX 1.12, of 2022, has these. */
enum { IR_VERSION = 8, OPERATORS_VERSION = 17 };

#define LARGEST_BYTES 2147483647.0 /* of a message */

struct graph {
	Onnx__Model model;
	Onnx__Graph graph;
	Onnx__Node *last;
	void **memory; /* all that the messages point to */
	size_t blocks;
	size_t values; /* number of names given */
};

void *graph_memory(struct graph *graph, size_t bytes)
{
	void *block = xcalloc(1, bytes);

	ARRAY_APPEND(graph->memory, graph->blocks, block);
	return block;
}

static void *graph_copy(struct graph *graph, const void *from, size_t bytes)
{
	return memcpy(graph_memory(graph, bytes), from, bytes);
}

static char *graph_text(struct graph *graph, const char *text)
{
	return graph_copy(graph, text, strlen(text) + 1);
}

struct graph *graph_new(void)
{
	struct graph *graph = xcalloc(1, sizeof(*graph));
	Onnx__Operators *operators = graph_memory(graph, sizeof(*operators));
	Onnx__Model *model = &graph->model;

	onnx__model__init(model);
	onnx__graph__init(&graph->graph);
	onnx__operators__init(operators);
	operators->version = OPERATORS_VERSION;
	model->opset_import = graph_memory(graph, sizeof(*model->opset_import));
	model->opset_import[model->n_opset_import++] = operators;
	model->ir_version = IR_VERSION;
	model->producer_name = graph->graph.name = graph_text(graph, "dstrain");
	model->producer_version = graph_text(graph, DSTRAIN_VERSION);
	model->graph = &graph->graph;
	return graph;
}

void graph_free(struct graph *graph)
{
	if (!graph)
		return;
	for (size_t i = 0; i < graph->graph.n_node; i++)
		free(graph->graph.node[i]->attribute);
	free(graph->graph.node);
	free(graph->graph.initializer);
	free(graph->graph.output);
	free(graph->graph.input);
	free(graph->model.metadata_props);
	for (size_t i = 0; i < graph->blocks; i++)
		free(graph->memory[i]);
	free(graph->memory);
	free(graph);
}

static char *new_name(struct graph *graph, const char *prefix)
{
	SCOPED_FREE char *name = xasprintf("%s_%zu", prefix, ++graph->values);

	return graph_text(graph, name);
}

static Onnx__Value *new_value(struct graph *graph, const char *name, const struct shape *shape,
			      Onnx__Tensor__Type type)
{
	Onnx__Value *value = graph_memory(graph, sizeof(*value));
	Onnx__ValueType *about = graph_memory(graph, sizeof(*about));
	Onnx__TensorType *tensor = graph_memory(graph, sizeof(*tensor));
	Onnx__Shape *dims = graph_memory(graph, sizeof(*dims));

	onnx__value__init(value);
	onnx__value_type__init(about);
	onnx__tensor_type__init(tensor);
	onnx__shape__init(dims);
	dims->dim = graph_memory(graph, (shape->rank + 1) * sizeof(*dims->dim));
	dims->n_dim = shape->rank + 1;
	for (size_t i = 0; i < dims->n_dim; i++) {
		dims->dim[i] = graph_memory(graph, sizeof(**dims->dim));
		onnx__shape__dim__init(dims->dim[i]);
	}
	dims->dim[0]->value_case = ONNX__SHAPE__DIM__VALUE_DIM_PARAM;
	dims->dim[0]->dim_param = graph_text(graph, "batch");
	for (size_t i = 0; i < shape->rank; i++) {
		dims->dim[i + 1]->value_case = ONNX__SHAPE__DIM__VALUE_DIM_VALUE;
		dims->dim[i + 1]->dim_value = (int64_t)shape->dim[i];
	}
	tensor->elem_type = type;
	tensor->shape = dims;
	about->tensor_type = tensor;
	value->type = about;
	value->name = graph_text(graph, name);
	return value;
}

const char *graph_input(struct graph *graph, const char *name, const struct shape *shape,
			bool integers)
{
	Onnx__Value *value =
		new_value(graph, name, shape,
			  integers ? ONNX__TENSOR__TYPE__INT64 : ONNX__TENSOR__TYPE__FLOAT);
	Onnx__Graph *to = &graph->graph;

	ARRAY_APPEND(to->input, to->n_input, value);
	return value->name;
}

void graph_output(struct graph *graph, const char *name, const char *value,
		  const struct shape *shape)
{
	Onnx__Graph *to = &graph->graph;

	graph_node(graph, "Identity", value, NULL, NULL);
	graph->last->output[0] = graph_text(graph, name);
	ARRAY_APPEND(to->output, to->n_output,
		     new_value(graph, name, shape, ONNX__TENSOR__TYPE__FLOAT));
}

static Onnx__Tensor *new_tensor(struct graph *graph, const char *name, const void *x, size_t bytes)
{
	Onnx__Tensor *tensor = graph_memory(graph, sizeof(*tensor));
	Onnx__Graph *to = &graph->graph;

	onnx__tensor__init(tensor);
	tensor->name = name ? graph_text(graph, name) : new_name(graph, "constant");
	tensor->raw_data.data = (uint8_t *)(uintptr_t)x; /* only read */
	tensor->raw_data.len = bytes;
	ARRAY_APPEND(to->initializer, to->n_initializer, tensor);
	return tensor;
}

const char *graph_floats(struct graph *graph, const char *name, const struct shape *shape,
			 const float *x)
{
	Onnx__Tensor *tensor = new_tensor(graph, name, x, shape_count(shape) * sizeof(*x));

	tensor->data_type = ONNX__TENSOR__TYPE__FLOAT;
	tensor->dims = graph_memory(graph, shape->rank * sizeof(*tensor->dims));
	for (size_t i = 0; i < shape->rank; i++)
		tensor->dims[tensor->n_dims++] = (int64_t)shape->dim[i];
	return tensor->name;
}

const char *graph_float(struct graph *graph, float x)
{
	return graph_floats(graph, NULL, &(struct shape){ 0 }, graph_copy(graph, &x, sizeof(x)));
}

const char *graph_integers(struct graph *graph, const int64_t *x, size_t count)
{
	size_t bytes = count * sizeof(*x);
	Onnx__Tensor *tensor = new_tensor(graph, NULL, graph_copy(graph, x, bytes), bytes);

	tensor->data_type = ONNX__TENSOR__TYPE__INT64;
	tensor->dims = graph_memory(graph, sizeof(*tensor->dims));
	tensor->dims[tensor->n_dims++] = (int64_t)count;
	return tensor->name;
}

const char *graph_node_of(struct graph *graph, const char *operator, const char * const * inputs,
			  size_t count)
{
	Onnx__Node *node = graph_memory(graph, sizeof(*node));
	Onnx__Graph *to = &graph->graph;

	onnx__node__init(node);
	node->op_type = graph_text(graph, operator);
	node->input = graph_memory(graph, count * sizeof(*node->input));
	for (; node->n_input < count; node->n_input++)
		node->input[node->n_input] = graph_text(graph, inputs[node->n_input]);
	node->output = graph_memory(graph, sizeof(*node->output));
	node->output[node->n_output++] = node->name = new_name(graph, operator);
	ARRAY_APPEND(to->node, to->n_node, graph->last = node);
	return node->output[0];
}

const char *graph_node(struct graph *graph, const char *operator, const char * a, const char *b,
		       const char *c)
{
	const char *inputs[] = { a, b, c };

	return graph_node_of(graph, operator, inputs, c ? 3 : b ? 2 : 1);
}

static Onnx__Attribute *new_attribute(struct graph *graph, const char *name,
				      Onnx__Attribute__Type type)
{
	Onnx__Attribute *attribute = graph_memory(graph, sizeof(*attribute));
	Onnx__Node *node = graph->last;

	onnx__attribute__init(attribute);
	attribute->name = graph_text(graph, name);
	attribute->type = type;
	ARRAY_APPEND(node->attribute, node->n_attribute, attribute);
	return attribute;
}

void graph_set_integer(struct graph *graph, const char *name, int64_t value)
{
	Onnx__Attribute *attribute = new_attribute(graph, name, ONNX__ATTRIBUTE__TYPE__INT);

	attribute->value_case = ONNX__ATTRIBUTE__VALUE_I;
	attribute->i = value;
}

void graph_set_integers(struct graph *graph, const char *name, const int64_t *values, size_t count)
{
	Onnx__Attribute *attribute = new_attribute(graph, name, ONNX__ATTRIBUTE__TYPE__INTS);

	attribute->ints = graph_copy(graph, values, count * sizeof(*values));
	attribute->n_ints = count;
}

void graph_set_float(struct graph *graph, const char *name, double value)
{
	Onnx__Attribute *attribute = new_attribute(graph, name, ONNX__ATTRIBUTE__TYPE__FLOAT);

	attribute->value_case = ONNX__ATTRIBUTE__VALUE_F;
	attribute->f = (float)value;
}

void graph_set_property(struct graph *graph, const char *key, const char *value)
{
	Onnx__Property *property = graph_memory(graph, sizeof(*property));
	Onnx__Model *to = &graph->model;

	onnx__property__init(property);
	property->key = graph_text(graph, key);
	property->value = graph_text(graph, value);
	ARRAY_APPEND(to->metadata_props, to->n_metadata_props, property);
}

/* Writes the message as it is made: weights need no second copy. */
struct sink {
	ProtobufCBuffer base; /* the first member, as protobuf-c only knows that */
	FILE *file;
};

static void sink_append(ProtobufCBuffer *buffer, size_t length, const uint8_t *bytes)
{
	struct sink *sink = (struct sink *)(void *)buffer;

	fwrite(bytes, 1, length, sink->file); /* a failure shows in ferror */
}

static int write_model(const void *model, int fd)
{
	struct sink sink = { .base = { .append = sink_append }, .file = fdopen(dup(fd), "w") };
	bool failed;

	if (!sink.file)
		return -1;
	onnx__model__pack_to_buffer(model, &sink.base);
	failed = ferror(sink.file);
	return fclose(sink.file) != 0 || failed ? -1 : 0;
}

int graph_write(const struct graph *graph, const char *path, struct error *err)
{
	if ((double)onnx__model__get_packed_size(&graph->model) > LARGEST_BYTES)
		return error_set(err, "the model exceeds ONNX's file size limit of 2 GB");
	return file_save_stream(path, write_model, &graph->model, err);
}
