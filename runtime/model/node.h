/* Model internals, shared by the files that build and run a model. */
#ifndef DSTRAIN_RUNTIME_NODE_H
#define DSTRAIN_RUNTIME_NODE_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/device/stored.h"
#include "runtime/model/layer.h"

enum { NODE_INPUTS = 2, FROM_BATCH = -1 };

/* Passes of a node. AGAIN recomputes the forward pass for BACKWARD (activation checkpointing). */
enum pass { FORWARD, AGAIN, BACKWARD, PASSES };

/* One layer of the model. */
struct node {
	const struct layer *layer;
	const struct gpu_layer *on_gpu; /* NULL: runs on the CPU */
	char *name;
	size_t number;	       /* index in the whole model */
	void *params;	       /* owned */
	int from[NODE_INPUTS]; /* nodes, or FROM_BATCH */
	size_t fed_by;	       /* number of inputs */
	struct shape input;
	struct layer_plan plan;
	size_t inputs, outputs;	      /* elements per sample */
	size_t tensor[LAYER_TENSORS]; /* index in model->tensors, or in model->frozen */
	size_t offset, count;	      /* its range in the parameter and gradient blocks */
	size_t readers;		      /* number of nodes that read its output */
	bool relu;		      /* has a fused relu */
	bool marked;		      /* its output may be read before any fused relu */
	bool shared;		      /* a later node is tied to it */
	bool cut;		      /* a pipeline stage may end with it */
	bool constant;	 /* with LoRA: no adapter affects its output, so it has no backward pass */
	double critical; /* C_W of the activation after it; 0: none */
	size_t begin, end; /* first and last node of its segment */
	bool again;	   /* the backward pass recomputes its segment */

	/* Formats on a GPU. */
	bool out_bf16, gradient_bf16;
	bool fused;		/* a sum that the node before it computes; the two share `out` */
	bool rounded_by_reader; /* a fused sum: the next node sets its branch's gradient */
	size_t stride;		/* elements between rows of `out` and `gradient`; 0: contiguous */

	/* Memory in the arena. */
	float *out;		/* [max_batch][outputs] */
	float *out_back;	/* `out` as the backward pass sees it */
	float *gradient;	/* gradient of the loss with respect to `out` */
	void *scratch[PASSES];	/* plan.scratch_bytes per sample */
	void *kept[PASSES];	/* plan.kept_bytes */
	void *temp[PASSES];	/* plan.temp_bytes */
	bool in_place;		/* `out` aliases the output of from[0] */
	bool gradient_in_place; /* the gradients alias too */
	bool adds_din;		/* the layer adds to the gradient of from[0] itself */
	float *part_grad; /* gradients of the current micro-batch, in tensor order; NULL: the layer
			     accumulates them itself */
	float *addend[NODE_INPUTS]; /* buffer for din if the input's gradient has other
					contributions; NULL: written directly */
};

/* A frozen tensor on the GPU. All pointers are aligned device pointers. */
struct gpu_frozen {
	struct stored stored; /* must be first: layers receive a pointer to it */
	const float *floats;  /* replaces `stored` if the tensor is not mapped */
	void *panel;	      /* for converted rows; shared by all matrices */
	size_t panel_rows;
};

/* The values of a frozen tensor. */
struct base_tensor {
	bool mapped; /* `stored` is used instead of `floats` */
	struct stored stored;
	float *floats; /* owned */
	void *slice;   /* owned: the bytes of `stored`, if they are not contiguous in the file */
	struct gpu_frozen on_gpu;
};

struct model {
	struct node *nodes;
	size_t node_count;
	struct tensor *tensors;
	size_t tensor_count;
	size_t count;
	struct tensor *frozen;
	struct base_tensor *base; /* [frozen_count] */
	size_t frozen_count;
	struct cache_file *int8;     /* owned; NULL: the base is used as stored */
	void *gpu_base;		     /* owned device memory of the frozen tensors */
	const struct preset *preset; /* NULL: listed layers */
	const struct loss *loss;
	struct model_env env;
	const struct model_peers *peers, *members;
	struct thread_pool *alone; /* owned; used if env.pool is NULL */
	unsigned char *arena;	   /* owned; device memory if `resident` is set */
	size_t arena_bytes;
	struct gpu_model *resident; /* owned; NULL without a GPU */
	size_t samples;		    /* batch size of the last forward pass */
	float *packed;		    /* owned, with a fused head: [2][max_batch][labels] */
	bool head_done;		    /* the last forward pass computed the head's gradients */

	/* Only in a pipeline stage. Its nodes are the front (on stage 0), a node that holds the
	 * activations from the previous stage, and the nodes from `first` on. */
	struct model *whole; /* owned; has no memory */
	size_t first;
	size_t slot_bytes; /* the arena ends with a slot for each micro-batch in flight */
	size_t slot;	   /* to which the nodes point */
};

static inline size_t model_labels(const struct model *model)
{
	return model->env.labels ? model->env.labels : 1;
}

/* True if the last node is fused with the loss; see head.h. */
static inline bool model_has_head(const struct model *model)
{
	return model->node_count > 0 && model->nodes[model->node_count - 1].layer->evaluate;
}

static inline const struct tensor *node_tensor(const struct model *model, const struct node *node,
					       size_t i)
{
	return &(node->plan.tensor[i].frozen ? model->frozen : model->tensors)[node->tensor[i]];
}

/* The number of the node's first tensors that belong to an earlier node. */
static inline size_t node_tied_tensors(const struct node *node)
{
	return node->plan.tied ? 1 + (node->plan.token_count > 0) : 0;
}

/* True if the backward pass computes the gradient of the node's input k. */
static inline bool node_needs_din(const struct model *model, const struct node *node, size_t k)
{
	return node->from[k] != FROM_BATCH && !model->nodes[node->from[k]].constant;
}

/* True if node i also computes the residual sum that follows it. */
static inline bool node_adds_residual(const struct model *model, size_t i)
{
	return i + 1 < model->node_count && model->nodes[i + 1].fused;
}

/* Length of a row of the node's output. */
static inline size_t node_width(const struct node *node)
{
	return node->plan.output.dim[node->plan.output.rank - 1];
}

/* Elements per sample in `out` or `gradient`, including padding. A fused head stores only the
 * last position. */
static inline size_t node_stored(const struct node *node)
{
	if (node->layer->evaluate)
		return node_width(node);
	return node->stride ? node->outputs / node_width(node) * node->stride : node->outputs;
}

/* True if the node's backward pass reads its output. */
static inline bool node_reads_out(const struct node *node)
{
	return node->layer->reads_out || node->relu;
}

/* True if the node's output is dropped after forward and recomputed for its segment's backward
 * pass. */
static inline bool node_drops_output(const struct model *model, size_t i)
{
	return model->nodes[i].again && model->nodes[i].end != i;
}

/* Splits the model into checkpointing segments at every `every`-th possible boundary. Returns the
 * number of possible boundaries. */
size_t model_divide(struct model *model, size_t every);

/* For models with LoRA. lora_plan freezes the tensors of a planned node and adds its adapters;
 * lora_name names the adapter tensor at index i of the plan. */
int lora_check_env(const struct model *model, struct error *err);
void lora_plan(const struct model *model, struct node *node);
void lora_name(struct tensor *tensor, const struct model *model, const struct node *node, size_t i);
int lora_check_targets(const struct model *model, struct error *err);

/* Replaces *model, which has not been placed, with the stage that its env.part selects. */
int model_cut(struct model **model, struct error *err);

/* Approximate FLOPs of a node's forward and backward pass per sample. */
double node_flops(const struct model *model, const struct node *node);

/* Steps of a pass. model_load makes *batch the batch that nodes read, which may be a packed copy
 * or one on the GPU, and returns the weights that they read. The others take these results, and run
 * the nodes in [begin, end). */
const float *model_load(struct model *model, const float *weight, const struct batch **batch,
			struct batch *copy);
void nodes_forward(struct model *model, size_t begin, size_t end, const float *weight,
		   const struct batch *batch);
void nodes_backward(struct model *model, size_t begin, size_t end, const float *weight,
		    const struct batch *batch, float *grad, model_ready *ready, void *arg);

/* Sets the formats of the nodes of a model on a GPU. */
void model_choose_formats(struct model *model);

/* Plans the arena and sets the nodes' pointers into it. Fails only if the GPU is out of memory. */
int model_place(struct model *model, struct error *err);
/* Points the nodes of a stage at the activations of another micro-batch in flight. */
void model_select_slot(struct model *model, size_t slot);

#endif
