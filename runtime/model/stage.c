/* The passes of a pipeline stage. No call allocates. */
#include "runtime/model/stage.h"

#include <assert.h>
#include <string.h>

#include "runtime/gpu/gpu.h"
#include "runtime/model/node.h"

static const struct node *received_node(const struct model *model)
{
	return &model->nodes[model->first - 1];
}

/* Returns the node whose output goes to the next stage. */
static const struct node *sent_node(const struct model *model)
{
	return model->env.part.stage ? &model->nodes[model->node_count - 1]
				     : received_node(model) - 1;
}

bool stage_receives_gradient(const struct model *model)
{
	return !sent_node(model)->constant;
}

bool stage_sends_gradient(const struct model *model)
{
	return !received_node(model)->constant;
}

static size_t boundary_bytes(const struct model *model, const struct batch *batch)
{
	size_t length = model->env.part.stage ? batch->length : model_batch_length(model, batch);

	assert(batch->count <= model->env.max_batch && length > 0 && length <= model_labels(model));
	return batch->count * length * node_width(received_node(model)) * sizeof(float);
}

/* On a GPU, `from` is in use until the next copy_out. */
static void copy_in(const struct model *model, float *to, const float *from, size_t bytes)
{
	if (model->resident)
		gpu_up(model->env.gpu, GPU_COMPUTE, to, from, bytes);
	else if (bytes)
		memcpy(to, from, bytes);
}

/* Ends a pass: waits for the GPU, even if there is nothing to copy. */
static void copy_out(const struct model *model, float *to, const float *from, size_t bytes)
{
	if (model->resident) {
		gpu_down(model->env.gpu, GPU_COMPUTE, to, from, bytes);
		gpu_wait(model->env.gpu, GPU_COMPUTE);
	} else if (bytes) {
		memcpy(to, from, bytes);
	}
}

void stage_front(struct model *model, const struct stage_call *call, float *out)
{
	const struct batch *batch = call->batch;
	size_t bytes = boundary_bytes(model, batch);
	struct batch copy;
	const float *weight = model_load(model, call->weight, &batch, &copy);

	assert(model->env.part.stage == 0);
	nodes_forward(model, 0, model->first - 1, weight, batch);
	copy_out(model, out, sent_node(model)->out, bytes);
}

void stage_back(struct model *model, const struct stage_call *call, const float *in, float *din,
		struct score *score)
{
	const struct batch *batch = call->batch;
	size_t bytes = boundary_bytes(model, batch);
	float *grad = batch->training ? call->grad : NULL;

	assert(model->env.part.stage == 0);
	copy_in(model, received_node(model)->out, in, bytes);
	model_forward_training(model, call->weight, batch, grad, score);
	if (!grad)
		return;
	model_backward(model, call->weight, batch, grad, call->ready, call->arg);
	copy_out(model, din, received_node(model)->gradient,
		 stage_sends_gradient(model) ? bytes : 0);
}

/* Repeats the forward pass, which is cheap, because other micro-batches have overwritten it. */
void stage_front_backward(struct model *model, const struct stage_call *call, const float *dout)
{
	const struct batch *batch = call->batch;
	size_t bytes = boundary_bytes(model, batch);
	struct batch copy;
	const float *weight;

	assert(model->env.part.stage == 0 && batch->training);
	if (!stage_receives_gradient(model))
		return;
	weight = model_load(model, call->weight, &batch, &copy);
	nodes_forward(model, 0, model->first - 1, weight, batch);
	copy_in(model, sent_node(model)->gradient, dout, bytes);
	nodes_backward(model, 0, model->first - 1, weight, batch, call->grad, call->ready,
		       call->arg);
	copy_out(model, NULL, NULL, 0);
}

void stage_forward(struct model *model, const struct stage_call *call, const float *in, float *out)
{
	const struct batch *batch = call->batch;
	size_t bytes = boundary_bytes(model, batch);
	struct batch copy;
	const float *weight = model_load(model, call->weight, &batch, &copy);

	assert(model->env.part.stage > 0);
	model_select_slot(model, call->slot);
	copy_in(model, received_node(model)->out, in, bytes);
	nodes_forward(model, model->first, model->node_count, weight, batch);
	copy_out(model, out, sent_node(model)->out, bytes);
}

void stage_backward(struct model *model, const struct stage_call *call, const float *dout,
		    float *din)
{
	size_t bytes = boundary_bytes(model, call->batch);

	assert(model->env.part.stage > 0);
	if (!stage_receives_gradient(model))
		return;
	model_select_slot(model, call->slot);
	copy_in(model, sent_node(model)->gradient, dout, bytes);
	model_backward(model, call->weight, call->batch, call->grad, call->ready, call->arg);
	copy_out(model, din, received_node(model)->gradient,
		 stage_sends_gradient(model) ? bytes : 0);
}
