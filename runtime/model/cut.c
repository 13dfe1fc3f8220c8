/* Cuts a pipeline stage out of the graph of a whole model. */
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/model/gpu_layer.h"
#include "runtime/model/node.h"
#include "runtime/model/stage.h"

/* Holds the activations from the previous stage, and their gradient. It has no passes. */
static const struct layer layer_received = { .entry = { .name = "received" } };
static const struct gpu_layer gpu_layer_received = { .name = "received" };

const struct model *model_whole(const struct model *model)
{
	return model->whole ? model->whole : model;
}

size_t model_blocks(const struct model *model)
{
	const struct model *whole = model_whole(model);
	size_t cuts = 0;

	for (size_t i = 0; i < whole->node_count; i++)
		cuts += whole->nodes[i].cut;
	return cuts ? cuts - 1 : 0;
}

/* Returns the index of the first node after the embedding and `blocks` blocks. */
static size_t node_after(const struct model *whole, size_t blocks)
{
	size_t i = 0;

	for (size_t cuts = 0; cuts <= blocks; i++)
		cuts += whole->nodes[i].cut;
	return i;
}

size_t stage_width(const struct model *model)
{
	const struct model *whole = model_whole(model);

	return node_width(&whole->nodes[node_after(whole, 0) - 1]);
}

struct stage_flops stage_flops(const struct model *model)
{
	const struct model *whole = model_whole(model);
	size_t blocks = node_after(whole, 0), head = node_after(whole, model_blocks(whole));
	struct stage_flops flops = { 0 };

	for (size_t i = 0; i < model->node_count; i++) {
		const struct node *node = &model->nodes[i];

		if (node->number < blocks)
			flops.front += node_flops(model, node);
		else if (node->number < head)
			flops.blocks += node_flops(model, node);
		else
			flops.head += node_flops(model, node);
	}
	return flops;
}

/* Returns the default number of blocks of a stage. Stage 0 has the fewest. */
static size_t stage_equal_blocks(size_t blocks, size_t stages, size_t stage)
{
	return blocks / stages + (stage > 0 && stage <= blocks % stages);
}

static size_t blocks_of_stage(const struct model *whole, size_t stage)
{
	const struct model_part *part = &whole->env.part;

	return part->blocks ? part->blocks[stage]
			    : stage_equal_blocks(model_blocks(whole), part->stages, stage);
}

static int check_blocks(const struct model *whole, struct error *err)
{
	size_t blocks = model_blocks(whole), stages = whole->env.part.stages, sum = 0;

	if (blocks == 0 && whole->preset)
		return error_set(err,
				 "parallel.stages: model '%s' cannot be divided into stages; use "
				 "'gpt' or 'llama', or set parallel.stages to 1",
				 whole->preset->entry.name);
	if (blocks == 0 || !whole->preset)
		return error_set(err, "parallel.stages: a list of layers or an ensemble cannot be "
				      "divided into stages; use model 'gpt' or 'llama', or set "
				      "parallel.stages to 1");
	if (stages > blocks + 1)
		return error_set(err,
				 "parallel.stages: is %zu, but the model's blocks (%zu) allow at "
				 "most %zu stages",
				 stages, blocks, blocks + 1);
	for (size_t stage = 0; stage < stages; stage++) {
		size_t own = blocks_of_stage(whole, stage);

		if (own > blocks || (own == 0 && stage > 0))
			return error_set(err,
					 "parallel.blocks: stage %zu must have from %d to %zu "
					 "blocks, not %zu",
					 stage, stage > 0, blocks, own);
		sum += own;
	}
	if (sum != blocks)
		return error_set(err,
				 "parallel.blocks: the sum is %zu, but the model has %zu blocks",
				 sum, blocks);
	return 0;
}

static struct node *append_node(struct model *stage)
{
	stage->nodes = xgrow(stage->nodes, stage->node_count, sizeof(*stage->nodes));
	return &stage->nodes[stage->node_count++];
}

/* Copies the node's tensor i, and returns its new index. */
static size_t copy_tensor(struct model *stage, const struct node *node, size_t i)
{
	struct tensor tensor = *node_tensor(stage->whole, node, i);

	if (node->plan.tensor[i].frozen) {
		stage->frozen = xgrow(stage->frozen, stage->frozen_count, sizeof(tensor));
		stage->base = xgrow(stage->base, stage->frozen_count, sizeof(*stage->base));
		stage->base[stage->frozen_count] = stage->whole->base[node->tensor[i]];
		stage->frozen[stage->frozen_count] = tensor;
		return stage->frozen_count++;
	}
	tensor.offset = stage->count;
	stage->count += tensor.count;
	stage->tensors = xgrow(stage->tensors, stage->tensor_count, sizeof(tensor));
	stage->tensors[stage->tensor_count] = tensor;
	return stage->tensor_count++;
}

/* Appends the nodes in [begin, end). A tied tensor belongs to the front, whose indices stay. */
static void copy_nodes(struct model *stage, size_t begin, size_t end)
{
	int shift = (int)begin - (int)stage->node_count;

	for (size_t i = begin; i < end; i++) {
		const struct node *original = &stage->whole->nodes[i];
		struct node *node = append_node(stage);
		size_t params_size = original->layer->entry.params_size;

		*node = *original;
		node->name = xstrdup(original->name);
		node->params = memcpy(xcalloc(1, params_size), original->params, params_size);
		node->offset = stage->count;
		node->readers = 0;
		for (size_t j = node_tied_tensors(node); j < node->plan.tensors; j++)
			node->tensor[j] = copy_tensor(stage, original, j);
		for (size_t k = 0; k < node->fed_by && node->from[k] != FROM_BATCH; k++) {
			node->from[k] -= shift;
			stage->nodes[node->from[k]].readers++;
		}
	}
}

static void add_received(struct model *stage, const struct node *sender)
{
	*append_node(stage) = (struct node){ .layer = &layer_received,
					     .on_gpu = sender->on_gpu ? &gpu_layer_received : NULL,
					     .name = xstrdup(sender->name),
					     .number = sender->number,
					     .from = { FROM_BATCH },
					     .input = sender->plan.output,
					     .plan = { .output = sender->plan.output },
					     .inputs = sender->outputs,
					     .outputs = sender->outputs,
					     .offset = stage->count,
					     .constant = sender->constant };
	stage->first = stage->node_count;
}

int model_cut(struct model **model, struct error *err)
{
	struct model *whole = *model, *stage;
	size_t own = whole->env.part.stage, before = 0, begin, end;

	if (check_blocks(whole, err) < 0)
		return -1;
	for (size_t i = 1; i < (own ? own : whole->env.part.stages); i++)
		before += blocks_of_stage(whole, i);
	begin = node_after(whole, before);
	end = own ? node_after(whole, before + blocks_of_stage(whole, own)) : whole->node_count;
	*model = stage = xcalloc(1, sizeof(*stage));
	*stage = (struct model){ .whole = whole,
				 .preset = whole->preset,
				 .loss = whole->loss,
				 .env = whole->env,
				 .packed = whole->packed };
	whole->packed = NULL;
	if (own == 0)
		copy_nodes(stage, 0, node_after(whole, 0));
	add_received(stage, &whole->nodes[begin - 1]);
	copy_nodes(stage, begin, end);
	return 0;
}
