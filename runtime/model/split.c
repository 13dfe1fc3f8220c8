/* Tensor parallelism: the sums over the members that turn a node's partial results into whole ones.
 * A transformer block needs two in each direction. */
#include "runtime/model/gpu_model.h"
#include "runtime/model/model.h"
#include "runtime/model/node.h"

void model_set_members(struct model *model, const struct model_peers *members)
{
	model->members = members;
}

static void sum_members(const struct model *model, float *x, size_t count)
{
	if (!model->members || count == 0)
		return;
	if (model->resident)
		gpu_model_sum(model, model->members, x, count);
	else
		model->members->sum(model->members->arg, x, count, false);
}

void split_sum_output(const struct model *model, const struct layer_call *call, float *out)
{
	if (call->plan->partial_out)
		sum_members(model, out, call->batch * call->outputs);
}

void split_sum_din(const struct model *model, const struct layer_call *call, float *din)
{
	if (call->plan->partial_din && din)
		sum_members(model, din, call->batch * call->inputs);
}

void split_sum_gradients(const struct model *model, const struct node *node, float *grad)
{
	for (size_t i = 0; i < node->plan.tensors; i++) {
		const struct tensor *tensor = node_tensor(model, node, i);

		if (node->plan.tensor[i].partial_gradient && !node->plan.tensor[i].frozen)
			sum_members(model, grad + tensor->offset, tensor->count);
	}
}
