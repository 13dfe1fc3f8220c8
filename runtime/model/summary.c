/* The cost of a model and of its layers. */
#include "runtime/model/model.h"
#include "runtime/model/node.h"

/* The gradients of the weights and of the inputs cost a forward pass each; those of adapters are
 * negligible. */
double node_flops(const struct model *model, const struct node *node)
{
	int passes = 1 + !model->env.lora.rank + node_needs_din(model, node, 0) + node->again;

	return passes * node->plan.flops;
}

double model_flops(const struct model *model)
{
	double sum = 0;

	for (size_t i = 0; i < model->node_count; i++)
		sum += node_flops(model, &model->nodes[i]);
	return sum;
}

bool model_row(const struct model *model, size_t i, struct model_row *row)
{
	const struct node *node = &model->nodes[i];

	if (i >= model->node_count)
		return false;
	*row = (struct model_row){
		.name = node->name,
		.layer = node->layer->entry.name,
		.relu = node->relu,
		.output = node->plan.output,
		.parameters = node->count,
		.flops = node->plan.flops,
		.bytes = (node->in_place || node_drops_output(model, i) || node->layer->evaluate
				  ? 0
				  : node->outputs * sizeof(float)) +
			 (node->again ? 0 : node->plan.scratch_bytes),
	};
	return true;
}
