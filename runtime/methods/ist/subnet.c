/* Subnets and shards of a multilayer perceptron. */
#include "runtime/methods/ist/subnet.h"

#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/slice.h"
#include "runtime/model/layer_params.h"
#include "runtime/model/llama_params.h"
#include "runtime/model/node.h"

static bool is_linear(const struct node *node)
{
	return strcmp(node->layer->entry.name, "linear") == 0;
}

static bool is_supported(const struct node *node)
{
	static const char *const names[] = {
		"relu", "tanh", "sigmoid", "gelu", "dropout", "flatten"
	};

	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		if (strcmp(node->layer->entry.name, names[i]) == 0)
			return true;
	return is_linear(node) && !node->plan.tied && node->plan.output.rank == 1;
}

/* Returns the number of linear layers among the first `count` nodes. */
static size_t linear_layers(const struct model *model, size_t count)
{
	size_t found = 0;

	for (size_t i = 0; i < count; i++)
		found += is_linear(&model->nodes[i]);
	return found;
}

static bool is_hidden(const struct model *model, size_t i)
{
	return is_linear(&model->nodes[i]) &&
	       linear_layers(model, i + 1) < linear_layers(model, model->node_count);
}

int subnet_check(const struct model *whole, size_t members, struct error *err)
{
	for (size_t i = 0; i < whole->node_count; i++)
		if (!is_supported(&whole->nodes[i]))
			return error_set(err, "layer '%s' (%s) cannot be divided into subnets",
					 whole->nodes[i].name, whole->nodes[i].layer->entry.name);
	if (linear_layers(whole, whole->node_count) < 2)
		return error_set(err, "the model has no hidden layer");
	for (size_t i = 0; i < whole->node_count; i++)
		if (is_hidden(whole, i) && whole->nodes[i].outputs < members)
			return error_set(
				err, "layer '%s' has fewer units (%zu) than there are ranks (%zu)",
				whole->nodes[i].name, whole->nodes[i].outputs, members);
	return 0;
}

static size_t own_units(const struct subnet *subnet, size_t width)
{
	size_t count;

	slice_start(width, subnet->members, subnet->member, &count);
	return count;
}

/* Adds up the members' products of a matrix that is split by columns, and then adds the bias. */
struct total_params {
	const struct subnet *subnet;
	bool splits; /* each member keeps only its own units */
	bool bias;
};

static int plan_total(const void *params, const struct shape *input, const struct model_env *env,
		      struct layer_plan *plan, struct error *err)
{
	const struct total_params *total = params;
	size_t width = input->dim[0];

	(void)err;
	if (total->splits) {
		plan->output.dim[0] = own_units(total->subnet, width);
		plan->temp_bytes = env->max_batch * slice_round_up(width, total->subnet->members) *
				   sizeof(float);
	}
	plan->tensor[0] = (struct layer_tensor){ .suffix = "bias", .shape = plan->output };
	plan->tensors = total->bias;
	return 0;
}

/* A split divides a flat vector, so each member's units become one block of equal size. */
static void total_split(const struct layer_call *call, const struct subnet *subnet)
{
	size_t block = call->batch * slice_pieces(call->inputs, subnet->members);
	float *blocks = memset(call->temp, 0, subnet->members * block * sizeof(float));

	for (size_t member = 0; member < subnet->members; member++) {
		size_t count, first = slice_start(call->inputs, subnet->members, member, &count);

		for (size_t i = 0; i < call->batch; i++)
			memcpy(blocks + member * block + i * count,
			       call->in + i * call->inputs + first, count * sizeof(*call->in));
	}
	subnet->convert(subnet->arg, PLACEMENT_SPLIT, blocks, subnet->members * block);
	memcpy(call->out, blocks + subnet->member * block,
	       call->batch * call->outputs * sizeof(*call->out));
}

static void total_forward(const struct layer_call *call)
{
	const struct total_params *total = call->params;
	size_t count = call->batch * call->outputs;

	if (total->splits)
		total_split(call, total->subnet);
	else
		total->subnet->convert(total->subnet->arg, PLACEMENT_BROADCAST,
				       memcpy(call->out, call->in, count * sizeof(*call->in)),
				       count);
	for (size_t i = 0; total->bias && i < call->batch; i++)
		for (size_t unit = 0; unit < call->outputs; unit++)
			call->out[i * call->outputs + unit] += call->weight[0][unit];
}

static const struct layer total_layer = {
	.entry = { .name = "total", .params_size = sizeof(struct total_params) },
	.plan = plan_total,
	.forward = total_forward,
};

/* Adds a member's version of the linear layer at node i of the whole model. */
typedef int add_linear(const struct subnet *subnet, size_t i, struct model_builder *builder,
		       struct error *err);

static int add_narrow(const struct subnet *subnet, size_t i, struct model_builder *builder,
		      struct error *err)
{
	const struct node *node = &subnet->whole->nodes[i];
	struct linear_params linear = *(const struct linear_params *)node->params;
	size_t inputs = shape_count(model_shape(builder));
	struct scale_params gain = { (float)node->inputs / (float)inputs };

	if (is_hidden(subnet->whole, i))
		linear.outputs = own_units(subnet, node->outputs);
	if (inputs < node->inputs && model_add(builder, node->name, "scale", &gain, err) < 0)
		return -1;
	return model_add(builder, node->name, "linear", &linear, err);
}

static int add_split(const struct subnet *subnet, size_t i, struct model_builder *builder,
		     struct error *err)
{
	const struct node *node = &subnet->whole->nodes[i];
	struct linear_params linear = *(const struct linear_params *)node->params;
	struct total_params total = { subnet, is_hidden(subnet->whole, i), linear.bias };

	if (linear_layers(subnet->whole, i) == 0)
		return add_narrow(subnet, i, builder, err);
	linear.bias = false;
	if (model_add(builder, node->name, "linear", &linear, err) < 0)
		return -1;
	return model_add_layer(builder, node->name, &total_layer, &total, err);
}

static int add_chain(const struct subnet *subnet, add_linear *add, struct model_builder *builder,
		     struct error *err)
{
	for (size_t i = 0; i < subnet->whole->node_count; i++) {
		const struct node *node = &subnet->whole->nodes[i];
		int status = is_linear(node) ? add(subnet, i, builder, err)
					     : model_add_layer(builder, node->name, node->layer,
							       node->params, err);

		if (status < 0 ||
		    (node->relu && model_add(builder, node->name, "relu", NULL, err) < 0))
			return -1;
	}
	return model_set_loss(builder, model_loss_name(subnet->whole), err);
}

static int subnet_build(const void *params, const struct model_env *env,
			struct model_builder *builder, struct error *err)
{
	(void)env;
	return add_chain(params, add_narrow, builder, err);
}

static int shard_build(const void *params, const struct model_env *env,
		       struct model_builder *builder, struct error *err)
{
	(void)env;
	return add_chain(params, add_split, builder, err);
}

struct part subnet_preset(struct subnet *subnet)
{
	static const struct preset preset = { .entry.name = "subnet", .build = subnet_build };

	return (struct part){ .entry = &preset.entry, .params = subnet };
}

/* Makes a tensor of a shard a part of the whole model's tensor, with the same initial values. */
static void inherit_tensor(const struct subnet *subnet, struct model *shard, struct node *node,
			   size_t j)
{
	size_t number = node->tensor[j];
	struct tensor *tensor = &shard->tensors[number];
	const struct shape *whole = &subnet->whole->tensors[number].shape;

	for (size_t i = 0; i < subnet->whole->node_count; i++) {
		const struct node *origin = &subnet->whole->nodes[i];

		for (size_t k = 0; k < origin->plan.tensors; k++) {
			if (origin->tensor[k] != number)
				continue;
			node->plan.tensor[j] = origin->plan.tensor[k];
			node->plan.tensor[j].shape = tensor->shape;
			node->critical = origin->critical;
		}
	}
	if (tensor->count == shape_count(whole))
		return;
	tensor->whole = *whole;
	tensor->placement = (struct placement){ .kind = PLACEMENT_SPLIT,
						.member = subnet->member,
						.members = subnet->members,
						.axis = tensor->shape.dim[0] == whole->dim[0] };
}

int subnet_shard_new(struct model **out, struct subnet *subnet, const struct model_env *env,
		     struct error *err)
{
	static const struct preset preset = { .entry.name = "shard", .build = shard_build };
	struct model_env forward = *env;

	forward.forward_only = true;
	if (model_new(out, &(struct part){ .entry = &preset.entry, .params = subnet }, &forward,
		      err) < 0)
		return -1;
	for (size_t i = 0; i < (*out)->node_count; i++)
		for (size_t j = 0; j < (*out)->nodes[i].plan.tensors; j++)
			inherit_tensor(subnet, *out, &(*out)->nodes[i], j);
	return 0;
}
