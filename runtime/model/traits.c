/* Mathematical properties of a model. */
#include "runtime/model/traits.h"

#include <string.h>

#include "runtime/model/node.h"

static bool is_layer(const struct node *node, const char *name)
{
	return strcmp(node->layer->entry.name, name) == 0;
}

static bool is_stochastic(const struct node *node)
{
	return is_layer(node, "dropout") || is_layer(node, "batch_norm");
}

struct model_traits model_traits(const struct model *model)
{
	const struct node *last = &model->nodes[model->node_count - 1];
	struct model_traits traits = {
		.loss = model->loss,
		.smooth = !model->loss->nonsmooth,
		.linear = is_layer(last, "linear") && !last->relu && last->input.rank != 2 &&
			  model_labels(model) == 1 && !model->env.vocabulary,
		.bias = last->plan.tensors == 2,
		.inputs = last->inputs,
		.outputs = last->outputs,
		.max_batch = model->env.max_batch,
	};

	for (const struct node *node = model->nodes; node <= last; node++) {
		if (node < last && !is_layer(node, "flatten"))
			traits.linear = false;
		if (is_stochastic(node) && !traits.stochastic)
			traits.stochastic = node->name;
	}
	return traits;
}
