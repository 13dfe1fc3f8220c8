/* Freezes the tensors of layers and adds LoRA adapters, with peft's names and initialisation. */
#include <assert.h>
#include <math.h>
#include <stdio.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/path.h"
#include "lib/base/scoped.h"
#include "lib/base/slice.h"
#include "runtime/model/base.h"
#include "runtime/model/node.h"

/* The module of a projection's weight in Transformers' model: "transformer.h.0.attn.c_attn". */
static void module_name(char out[TENSOR_NAME], const struct model *model, const struct node *node,
			size_t i)
{
	snprintf(out, TENSOR_NAME, "%s%s.%s", model->preset->prefix ? model->preset->prefix : "",
		 node->name, node->plan.tensor[i].suffix);
	*strrchr(out, '.') = '\0';
}

static bool is_adaptable(const struct node *node, size_t i)
{
	return node->plan.tensor[i].projects && strcmp(node->name, "lm_head") != 0;
}

static bool is_wanted(const struct model *model, const struct node *node, size_t i)
{
	const struct model_lora *lora = &model->env.lora;
	char module[TENSOR_NAME];

	module_name(module, model, node, i);
	/* As in peft, a target is a module's name or its last components. */
	for (size_t k = 0; k < lora->target_count; k++)
		if (dotted_ends_with(module, lora->targets[k]))
			return true;
	return lora->target_count == 0;
}

/* The factor that has the split axis of its matrix is split alike. The other one is replicated. */
static void split_adapter(struct layer_plan *plan, const struct layer_tensor *matrix)
{
	size_t axis = matrix->placement.axis;
	struct layer_tensor *split = &plan->tensor[matrix->adapter + (axis == 0)];

	split->placement = matrix->placement;
	split->whole = split->shape;
	split->whole.dim[axis] = matrix->whole.dim[axis];
	plan->tensor[matrix->adapter + (axis != 0)].partial_gradient = true;
}

/* B starts at zero, so that a new adapter changes nothing. */
static void add_adapter(struct layer_plan *plan, size_t i, size_t rank)
{
	size_t outputs = plan->tensor[i].shape.dim[0], inputs = plan->tensor[i].shape.dim[1];
	bool split = plan->tensor[i].placement.kind == PLACEMENT_SPLIT;

	assert(plan->tensors + 2 <= LAYER_TENSORS);
	plan->tensor[i].adapter = plan->tensors;
	plan->tensor[plan->tensors++] = (struct layer_tensor){
		.suffix = "lora_A.weight",
		.shape = { .dim = { rank, inputs }, .rank = 2 },
		.init = INIT_UNIFORM,
		.value = 1 / sqrt((double)plan->tensor[i].fan_in),
	};
	plan->tensor[plan->tensors++] = (struct layer_tensor){
		.suffix = "lora_B.weight",
		.shape = { .dim = { outputs, rank }, .rank = 2 },
	};
	if (split)
		split_adapter(plan, &plan->tensor[i]);
}

static void add_token_rows(struct layer_plan *plan, const struct model_lora *lora)
{
	assert(plan->tensors == TOKEN_ROWS);
	plan->tokens = lora->tokens;
	plan->token_count = lora->token_count;
	plan->tensor[plan->tensors++] = (struct layer_tensor){
		.suffix = BASE_TOKEN_ROWS,
		.shape = { .dim = { lora->token_count, plan->tensor[0].shape.dim[1] }, .rank = 2 },
	};
}

void lora_plan(const struct model *model, struct node *node)
{
	const struct model_lora *lora = &model->env.lora;
	struct layer_plan *plan = &node->plan;
	size_t own = plan->tensors, rows = model->env.max_batch * model->env.input.dim[0];

	for (size_t i = 0; i < own; i++) {
		plan->tensor[i].frozen = true;
		if (is_adaptable(node, i) && is_wanted(model, node, i))
			add_adapter(plan, i, lora->rank);
	}
	if (lora->token_count && (node->layer->takes_tokens || node->layer->evaluate))
		add_token_rows(plan, lora);
	node->constant = plan->tensors == own;
	for (size_t k = 0; k < node->fed_by; k++)
		if (node_needs_din(model, node, k))
			node->constant = false;
	if (plan->tensors == own)
		return;
	plan->adapter_scale = (float)(lora->alpha / (double)lora->rank);
	plan->adapter_temp = slice_round_up(plan->temp_bytes, 64);
	plan->temp_bytes =
		plan->adapter_temp +
		rows * sizeof(float) * (plan->token_count ? plan->token_count : lora->rank);
}

void lora_name(struct tensor *tensor, const struct model *model, const struct node *node, size_t i)
{
	const struct layer_tensor *planned = node->plan.tensor;
	char module[TENSOR_NAME];
	size_t owner = 0;

	while (!node->plan.token_count &&
	       (!planned[owner].adapter || i > planned[owner].adapter + 1))
		owner++;
	module_name(module, model, node, owner);
	snprintf(tensor->name, sizeof(tensor->name), "base_model.model.%.200s.%s", module,
		 planned[i].suffix);
}

/* Returns true if `target` names a matrix. Adds the last components of other names to `known`. */
static bool find_target(const struct model *model, const char *target, struct buf *known)
{
	char module[TENSOR_NAME], quoted[TENSOR_NAME + 2];

	for (size_t s = 0; s < model->node_count; s++)
		for (size_t i = 0; i < model->nodes[s].plan.tensors; i++) {
			const char *dot;

			if (!is_adaptable(&model->nodes[s], i))
				continue;
			module_name(module, model, &model->nodes[s], i);
			if (dotted_ends_with(module, target))
				return true;
			dot = strrchr(module, '.');
			snprintf(quoted, sizeof(quoted), "'%s'", dot ? dot + 1 : module);
			if (!strstr(buf_text(known), quoted))
				buf_addf(known, "%s%s", known->length ? ", " : "", quoted);
		}
	return false;
}

int lora_check_targets(const struct model *model, struct error *err)
{
	const struct model_lora *lora = &model->env.lora;

	for (size_t k = 0; k < lora->target_count; k++) {
		SCOPED_BUF struct buf known = { 0 };

		if (!find_target(model, lora->targets[k], &known))
			return error_set(err,
					 "model.lora.targets: the model's blocks have no matrix "
					 "'%s'; choose from %s",
					 lora->targets[k], buf_text(&known));
	}
	assert(!lora->token_count || model_has_head(model)); /* as all pretrained models do */
	for (size_t k = 0; k < lora->token_count; k++)
		if (lora->tokens[k] >= model->env.vocabulary)
			return error_set(err, "model.lora.tokens: %zu is out of range 0..%zu",
					 lora->tokens[k], model->env.vocabulary - 1);
	return 0;
}

int lora_check_env(const struct model *model, struct error *err)
{
	if (!model->preset || model->env.vocabulary == 0)
		return error_set(err, "model.lora: requires a pretrained language model and text");
	return 0;
}
