/* ONNX translation of each layer type. To add a layer, add a function and a table row in
 * operators.c. */
#ifndef DSTRAIN_RUNTIME_ONNX_OPERATORS_H
#define DSTRAIN_RUNTIME_ONNX_OPERATORS_H

struct graph;
struct model;
struct node;

/* One layer of a model, whose inputs are already in the graph. */
struct operators_call {
	struct graph *graph;
	const struct model *model;
	const float *weight;  /* all parameters of the model */
	const char **tensors; /* [tensor_count] graph name of each tensor; NULL: not added yet */
	const struct node *node;
	const char *in, *in2; /* in2: second input, if the layer has two */
};

typedef const char *operators_add(const struct operators_call *call); /* returns the output */

operators_add *operators_find(const char *layer); /* NULL: unsupported layer */

#endif
