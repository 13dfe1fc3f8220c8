/* A model's arrays on a GPU, and the copies between them and those of the host. */
#include "runtime/model/gpu_model.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/gpu/gpu.h"
#include "runtime/gpu/gpu_graph.h"
#include "runtime/gpu/gpu_mirror.h"
#include "runtime/gpu/gpu_ring.h"
#include "runtime/model/gpu_layer.h"
#include "runtime/model/gpu_rows.h"
#include "runtime/model/node.h"

/* Host memory for copies. It grows on demand, because page-locked memory is scarce. */
struct staging {
	float *x;
	size_t bytes;
};

struct gpu_model {
	float *weight, *grad, *x, *targets, *class_weights;
	uint16_t *rounded;	     /* bfloat16 copy of `weight`; NULL: none */
	size_t rounded_version;	     /* of `kept` when it was rounded */
	float *rows;		     /* [2][max_batch * labels] losses and correct predictions */
	double *sums;		     /* [SCORE_SUMS] of `rows` */
	struct staging out, dlogits; /* results from the GPU; gradients of the loss */
	struct gpu_rows sparse;	     /* instead of x */
	struct gpu_mirror kept;	     /* of `weight`; without a host array until gpu_model_keep */
	bool keeps_gradient;
	struct gpu_ring *ring; /* NULL: none */
	bool across, leads;    /* see gpu_model_join */
	struct gpu_graph *graph[GPU_PASSES];
	struct CUevent_st *computed; /* the gradient that is fetched next */
	struct CUevent_st **fetched; /* [node_count] */
};

static size_t most_rows(const struct model *model)
{
	return model->env.max_batch * model_labels(model);
}

bool gpu_model_fits(const struct model *model)
{
	/* Each parameter has a weight, a gradient, two optimizer slots and a bfloat16 copy. The
	 * reserve is for NCCL, graphs and the batch. */
	const size_t per_parameter = 4 * sizeof(float) + sizeof(uint16_t), reserve = 768 << 20;

	return model->arena_bytes + model->count * per_parameter + reserve <=
	       gpu_free_bytes(model->env.gpu);
}

static int allocate(struct model *model, struct error *err)
{
	struct gpu_model *resident = model->resident;
	struct gpu *gpu = model->env.gpu;
	size_t batch = model->env.max_batch;
	const struct {
		void *to;
		size_t bytes;
	} arrays[] = {
		{ &model->arena, model->arena_bytes },
		{ &resident->weight, model->count * sizeof(float) },
		{ &resident->grad, model->env.forward_only ? 0 : model->count * sizeof(float) },
		{ &resident->x,
		  model->env.sparse ? 0 : batch * shape_count(&model->env.input) * sizeof(float) },
		{ &resident->targets, most_rows(model) * sizeof(float) },
		{ &resident->class_weights, model->env.classes * sizeof(float) },
		{ &resident->rows, 2 * most_rows(model) * sizeof(float) },
		{ &resident->sums, SCORE_SUMS * sizeof(double) },
	};

	for (size_t i = 0; i < sizeof(arrays) / sizeof(arrays[0]); i++)
		if (gpu_alloc(gpu, arrays[i].to, arrays[i].bytes, err) < 0)
			return -1;
	if (gpu_precision(gpu) != GPU_BF16 || model->env.sparse)
		return 0;
	return gpu_alloc(gpu, (void **)&resident->rounded, model->count * sizeof(uint16_t), err);
}

/* No copy to or from the buffer may be pending. */
static float *node_host(struct gpu *gpu, struct staging *staging, size_t bytes)
{
	if (!staging->x || bytes > staging->bytes) {
		gpu_host_free(gpu, staging->x);
		*staging = (struct staging){ gpu_host_alloc(gpu, bytes), bytes };
	}
	return staging->x;
}

/* Copies device memory to the host. The result is valid until the next call. */
static void *download(const struct model *model, const void *from, size_t bytes)
{
	struct gpu *gpu = model->env.gpu;
	float *here = node_host(gpu, &model->resident->out, bytes);

	gpu_down(gpu, GPU_COMPUTE, here, from, bytes);
	gpu_wait(gpu, GPU_COMPUTE);
	return here;
}

int gpu_model_new(struct model *model, struct error *err)
{
	struct gpu *gpu = model->env.gpu;

	model->resident = xcalloc(1, sizeof(*model->resident));
	model->resident->fetched = xcalloc(model->node_count, sizeof(*model->resident->fetched));
	if (allocate(model, err) < 0)
		return -1;
	model->resident->kept = (struct gpu_mirror){ .gpu = gpu,
						     .device = model->resident->weight,
						     .count = model->count };
	model->resident->sparse.gpu = gpu;
	for (int i = 0; i < GPU_PASSES; i++)
		model->resident->graph[i] = gpu_graph_new(gpu);
	model->resident->computed = gpu_event_new(gpu);
	for (size_t i = 0; i < model->node_count; i++)
		model->resident->fetched[i] = gpu_event_new(gpu);
	return gpu_check(gpu, err);
}

void gpu_model_free(struct model *model)
{
	struct gpu_model *resident = model->resident;
	struct gpu *gpu = model->env.gpu;

	if (!resident)
		return;
	for (size_t i = 0; i < model->node_count; i++)
		gpu_event_free(gpu, resident->fetched[i]);
	for (int i = 0; i < GPU_PASSES; i++)
		gpu_graph_free(resident->graph[i]);
	gpu_event_free(gpu, resident->computed);
	gpu_rows_release(&resident->sparse);
	gpu_free(gpu, model->arena);
	gpu_free(gpu, model->gpu_base);
	gpu_free(gpu, resident->weight);
	gpu_free(gpu, resident->grad);
	gpu_free(gpu, resident->x);
	gpu_free(gpu, resident->targets);
	gpu_free(gpu, resident->rows);
	gpu_free(gpu, resident->sums);
	gpu_free(gpu, resident->class_weights);
	gpu_free(gpu, resident->rounded);
	gpu_host_free(gpu, resident->out.x);
	gpu_host_free(gpu, resident->dlogits.x);
	free(resident->fetched);
	free(resident);
	model->resident = NULL;
	model->arena = NULL;
}

/* True if a pass is the same work in each step, without waits for the host. */
static bool repeats(const struct model *model, enum gpu_pass pass, const struct batch *batch)
{
	bool fetches = pass == GPU_BACKWARD && !batch->partial && !model->resident->keeps_gradient;

	if (model->members)
		return false;
	if (model->whole) /* the passes of a stage differ in their nodes and slots */
		return false;
	/* The lengths of shortened batches vary too much for their graphs to be reused. */
	if (model->env.sparse || fetches || (batch->length && batch->length < model_labels(model)))
		return false;
	for (size_t i = 0; i < model->node_count; i++)
		if ((batch->training && model->nodes[i].on_gpu->varies) ||
		    (model->peers && model->nodes[i].plan.sums))
			return false;
	return true;
}

bool gpu_model_begin(struct model *model, enum gpu_pass pass, const struct batch *batch)
{
	const size_t key[] = { batch->count, batch->total,   batch->training,
			       batch->adds,  batch->partial, model->peers != NULL };

	return !repeats(model, pass, batch) ||
	       gpu_graph_begin(model->resident->graph[pass], key, sizeof(key));
}

bool gpu_model_end(struct model *model, enum gpu_pass pass)
{
	return gpu_graph_end(model->resident->graph[pass]);
}

void gpu_model_keep(struct model *model, const float *weight)
{
	struct gpu_mirror *kept = &model->resident->kept;

	if (weight == kept->host)
		return;
	gpu_mirror_borrow(kept, 0, kept->count, true);
	kept->host = (float *)(uintptr_t)weight; /* written only after an update on the GPU */
}

/* Weights other than the kept ones may have changed since the last pass. */
static void load_weights(struct model *model, const float *weight)
{
	struct gpu_mirror *kept = &model->resident->kept;
	const float *before = kept->host;

	gpu_model_keep(model, weight);
	gpu_mirror_upload(kept);
	gpu_model_keep(model, before);
}

struct gpu_mirror *gpu_model_mirror(const struct model *model)
{
	return &model->resident->kept;
}

void gpu_model_keep_gradient(struct model *model, bool keeps)
{
	model->resident->keeps_gradient = keeps;
}

void gpu_model_join(struct model *model, struct gpu_ring *ring, bool across, bool leads)
{
	model->resident->ring = ring;
	model->resident->across = across;
	model->resident->leads = leads;
}

/* True if the host gets a copy of the gradient. */
static bool descends(const struct gpu_model *resident)
{
	return !resident->keeps_gradient && (!resident->ring || resident->leads);
}

void gpu_model_load_gradient(struct model *model, const float *grad)
{
	struct gpu_model *resident = model->resident;

	if (descends(resident))
		gpu_up(model->env.gpu, GPU_COMPUTE, resident->grad, grad,
		       model->count * sizeof(*grad));
	if (resident->ring && resident->across) {
		gpu_ring_broadcast(resident->ring, GPU_COMPUTE, resident->grad, model->count);
		gpu_ring_finish(resident->ring, NULL);
	}
}

void gpu_model_spread_gradient(struct model *model, float *grad)
{
	struct gpu_model *resident = model->resident;

	gpu_model_load_gradient(model, grad);
	if (!descends(resident))
		gpu_down(model->env.gpu, GPU_COMPUTE, grad, resident->grad,
			 model->count * sizeof(*grad));
	gpu_wait(model->env.gpu, GPU_COMPUTE);
}

/* Runs before each pass, outside its graph, but has work only after the weights have changed. */
static void round_weights(struct model *model)
{
	struct gpu_model *resident = model->resident;

	if (resident->rounded && resident->rounded_version != resident->kept.version)
		gpu_convert(model->env.gpu, gpu_array(resident->rounded, true),
			    gpu_array(resident->weight, false), model->count);
	resident->rounded_version = resident->kept.version;
}

void gpu_model_load(struct model *model, const float *weight, const struct batch *batch)
{
	struct gpu *gpu = model->env.gpu;
	size_t features = batch->length ? batch->length : shape_count(&model->env.input);
	size_t labels = batch->length ? batch->length : model_labels(model);
	struct error err;

	load_weights(model, weight);
	round_weights(model);
	if (model->env.part.stage > 0) /* only stage 0 has data */
		return;
	if (!batch->rows)
		gpu_up(gpu, GPU_COMPUTE, model->resident->x, batch->x,
		       batch->count * features * sizeof(float));
	else if (gpu_rows_load(&model->resident->sparse, batch->rows, batch->count, &err) < 0)
		gpu_fail(gpu);
	gpu_up(gpu, GPU_COMPUTE, model->resident->targets, batch->targets,
	       batch->count * labels * sizeof(float));
}

float *gpu_model_weight(const struct model *model)
{
	return model->resident->weight;
}

const uint16_t *gpu_model_rounded(const struct model *model)
{
	return model->resident->rounded;
}

float *gpu_model_gradient(const struct model *model)
{
	return model->resident->grad;
}

struct batch gpu_model_batch(const struct model *model, const struct batch *batch)
{
	struct batch resident = *batch;

	resident.x = batch->rows ? NULL : model->resident->x;
	resident.targets = model->resident->targets;
	return resident;
}

const struct device_rows *gpu_model_rows(const struct model *model)
{
	return model->resident && model->env.sparse ? &model->resident->sparse.resident : NULL;
}

static void add_up_rows(const struct model *model, const struct loss_call *call,
			struct score *score)
{
	const struct gpu_model *resident = model->resident;
	uint32_t count = call->weights ? SCORE_SUMS : SCORE_WEIGHTED;
	double sums[SCORE_SUMS] = { 0 };

	gpu_launch(model->env.gpu, GPU_score, (uint32_t[]){ count, 1, 1 }, SUM_THREADS,
		   &(struct score_call){ .loss = resident->rows,
					 .correct = resident->rows + call->rows,
					 .targets = call->targets,
					 .weights = resident->class_weights,
					 .sums = resident->sums,
					 .rows = (uint32_t)call->rows });
	memcpy(sums, download(model, resident->sums, count * sizeof(*sums)), count * sizeof(*sums));
	if (gpu_has_failed(model->env.gpu))
		return;
	score->loss_sum += sums[SCORE_LOSS];
	score->weighted += sums[SCORE_WEIGHTED];
	score->correct += (size_t)sums[SCORE_CORRECT];
}

static void cross_entropy(struct model *model, const struct loss_call *call, struct score *score)
{
	const struct node *last = &model->nodes[model->node_count - 1];
	struct gpu *gpu = model->env.gpu;
	float *loss = model->resident->rows;
	float *weights = call->weights ? model->resident->class_weights : NULL;

	if (weights)
		gpu_up(gpu, GPU_COMPUTE, weights, call->weights,
		       model->env.classes * sizeof(float));
	gpu_cross_entropy(gpu, call->rows,
			  &(struct cross_entropy_call){
				  .logits = call->logits,
				  .targets = call->targets,
				  .weights = weights,
				  .gradients = gpu_array(call->dlogits, last->gradient_bf16),
				  .loss = loss,
				  .correct = loss + call->rows,
				  .outputs = (uint32_t)call->outputs,
				  .stride = (uint32_t)(last->stride ? last->stride : call->outputs),
				  .scale = call->scale });
	add_up_rows(model, call, score);
}

/* The other losses have one or few outputs, so the host evaluates them. */
static void on_host(struct model *model, const struct loss_call *call, const float *targets,
		    struct score *score)
{
	struct gpu *gpu = model->env.gpu;
	size_t bytes = call->rows * call->outputs * sizeof(float);
	struct loss_call here = *call;

	here.logits = download(model, call->logits, bytes);
	here.targets = targets;
	here.dlogits = call->dlogits ? node_host(gpu, &model->resident->dlogits, bytes) : NULL;
	loss_evaluate(model->loss, &here, score);
	if (call->dlogits)
		gpu_up(gpu, GPU_COMPUTE, call->dlogits, here.dlogits, bytes);
}

void gpu_model_loss(struct model *model, const struct loss_call *call, const float *targets,
		    struct score *score)
{
	if (model->loss->has_kernel)
		cross_entropy(model, call, score);
	else
		on_host(model, call, targets, score);
}

void gpu_model_head(struct model *model, const struct layer_call *call, struct gpu_head_call head,
		    struct score *score)
{
	head.loss = model->resident->rows;
	head.correct = head.loss + head.count;
	model->nodes[model->node_count - 1].on_gpu->evaluate(call, &head);
	add_up_rows(model, &(struct loss_call){ .rows = head.count }, score);
}

void gpu_model_sum(const struct model *model, const struct model_peers *peers, float *x,
		   size_t count)
{
	float *here = download(model, x, count * sizeof(*x));

	if (peers->sum(peers->arg, here, count, false))
		gpu_up(model->env.gpu, GPU_COMPUTE, x, here, count * sizeof(*x));
	gpu_wait(model->env.gpu, GPU_COMPUTE); /* the next download may free `here` */
}

void gpu_model_fetch(struct model *model, size_t node, float *grad)
{
	struct gpu_model *resident = model->resident;
	struct gpu *gpu = model->env.gpu;
	const struct node *done = &model->nodes[node];

	if (resident->keeps_gradient)
		return;
	gpu_record(gpu, GPU_COMPUTE, resident->computed);
	gpu_after(gpu, GPU_TRAFFIC, resident->computed);
	if (resident->ring)
		gpu_ring_sum(resident->ring, GPU_TRAFFIC, resident->grad + done->offset,
			     done->count);
	if (descends(resident))
		gpu_down(gpu, GPU_TRAFFIC, grad + done->offset, resident->grad + done->offset,
			 done->count * sizeof(*grad));
	gpu_record(gpu, GPU_TRAFFIC, resident->fetched[node]);
}

bool gpu_model_await(struct model *model, size_t node)
{
	struct gpu_model *resident = model->resident;
	bool last = model->nodes[node].offset == 0;

	if (resident->ring) /* only sums that are sent to other hosts are awaited separately */
		return (!last && !resident->across) ||
		       gpu_ring_finish(resident->ring, resident->fetched[node]);
	if (descends(resident))
		gpu_until(model->env.gpu, resident->fetched[node]);
	return !gpu_has_failed(model->env.gpu); /* other ranks must not get an undefined gradient */
}

/* Converts bfloat16 to float32 in place. */
static void widen(float *x, size_t count)
{
	for (size_t i = count; i-- > 0;) {
		uint16_t half;
		uint32_t bits;

		memcpy(&half, (const char *)x + i * sizeof(half), sizeof(half));
		bits = (uint32_t)half << 16;
		memcpy(x + i, &bits, sizeof(bits));
	}
}

const float *gpu_model_outputs(const struct model *model, size_t node, size_t samples)
{
	const struct node *of = &model->nodes[node];
	size_t count = samples * node_stored(of), width = node_width(of);
	float *here;

	node_host(model->env.gpu, &model->resident->out, count * sizeof(float));
	here = download(model, of->out, count * (of->out_bf16 ? 2 : sizeof(float)));
	if (of->out_bf16)
		widen(here, count);
	for (size_t row = 1; of->stride && row < count / of->stride; row++)
		memmove(here + row * width, here + row * of->stride, width * sizeof(*here));
	return here;
}
