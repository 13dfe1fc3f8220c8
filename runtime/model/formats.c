/*
 * Storage formats and fusion on a GPU. With bf16 precision, an activation and its gradient are
 * bfloat16 if its producer and its only reader support that. Residual streams and logits stay
 * float32. The rows of wide logits are padded, because tensor cores need aligned rows.
 */
#include "runtime/model/gpu_layer.h"
#include "runtime/model/node.h"

static bool is_mixed(const struct model *model, const struct node *node)
{
	return node->on_gpu->mixed && !(model->env.sparse && node->from[0] == FROM_BATCH);
}

static void choose_input(struct model *model, const struct node *reader)
{
	int from = reader->from[reader->fed_by - 1]; /* the branch, if two are added */
	struct node *producer = from == FROM_BATCH ? NULL : &model->nodes[from];

	if (producer && (producer->plan.partial_out || reader->plan.partial_din))
		return; /* members sum float32 arrays */
	if (producer && producer->readers == 1 && !producer->layer->joins &&
	    is_mixed(model, producer) && is_mixed(model, reader) &&
	    node_width(producer) % GPU_ALIGNMENT == 0)
		producer->out_bf16 = producer->gradient_bf16 = true;
}

/* Lets the last projection of a residual branch add the shortcut, which saves a pass. */
static void fuse_sum(struct model *model, size_t i)
{
	struct node *sum = &model->nodes[i], *branch = sum - 1;

	if (!sum->layer->joins || sum->relu || sum->from[0] == FROM_BATCH ||
	    model->nodes[sum->from[0]].readers == 1 || sum->from[1] != (int)i - 1 ||
	    !branch->on_gpu->adds_residual || branch->relu || branch->readers > 1 ||
	    branch->from[0] == FROM_BATCH)
		return;
	sum->fused = true;
	branch->out_bf16 = false;
	/* The first reader of the sum completes its gradient, and can round it in the same pass. */
	sum->rounded_by_reader = branch->gradient_bf16 && i + 1 < model->node_count &&
				 sum[1].from[0] == (int)i && sum[1].on_gpu->adds_din;
}

static void choose_logits(const struct model *model, struct node *last, bool bf16)
{
	enum { PADDING = 64 };
	size_t width = node_width(last);

	if (!last->on_gpu->pads || !is_mixed(model, last) || last->relu ||
	    !model->loss->has_kernel || width * model_labels(model) != last->outputs ||
	    width < GPU_LEAST_SPLIT)
		return;
	last->stride = (width + PADDING - 1) / PADDING * PADDING;
	last->gradient_bf16 = bf16;
}

void model_choose_formats(struct model *model)
{
	bool bf16 = gpu_precision(model->env.gpu) == GPU_BF16;

	for (size_t i = 0; i < model->node_count && bf16; i++)
		if (model->nodes[i].fed_by > 0) /* not the input of a pipeline stage */
			choose_input(model, &model->nodes[i]);
	for (size_t i = 1; i < model->node_count; i++)
		fuse_sum(model, i);
	choose_logits(model, &model->nodes[model->node_count - 1], bf16);
}
