/*
 * GPU implementation of a layer: the calls of struct layer, with device pointers. Parameters,
 * shapes and tensors come from the CPU layer of the same name.
 */
#ifndef DSTRAIN_RUNTIME_MODEL_GPU_LAYER_H
#define DSTRAIN_RUNTIME_MODEL_GPU_LAYER_H

#include "runtime/gpu/gpu_array.h"
#include "runtime/model/layer.h"

/* Arguments of a head that is fused with its loss; see head.h. */
struct gpu_head_call {
	const float *targets;
	size_t count;	       /* targets other than BATCH_IGNORED */
	float scale;	       /* multiplies the gradients */
	float *loss, *correct; /* [count] results; see struct cross_entropy_call */
};

struct gpu_layer {
	const char *name;
	bool varies;	  /* its kernel arguments change with every training step */
	bool mixed;	  /* its input, output and their gradients may be bfloat16; see formats.c */
	bool pads;	  /* supports call->stride */
	bool accumulates; /* supports call->accumulate */
	bool adds_din;	  /* supports call->adds_din and call->din_bf16 */
	bool adds_residual; /* supports call->residual */
	/* Optional: overrides the memory sizes in the CPU layer's plan. */
	void (*plan)(const void *params, const struct shape *input, const struct model_env *env,
		     struct layer_plan *plan);
	void (*forward)(const struct layer_call *call);
	void (*backward)(const struct layer_call *call);
	/* Replaces forward and backward in a fused head. It is never captured in a CUDA graph. */
	void (*evaluate)(const struct layer_call *call, const struct gpu_head_call *head);
};

/* A call's arrays with their element types. */
static inline struct gpu_array gpu_in(const struct layer_call *call)
{
	return gpu_array(call->in, call->in_bf16);
}

static inline struct gpu_array gpu_din(const struct layer_call *call)
{
	return gpu_array(call->din, call->in_bf16);
}

static inline struct gpu_array gpu_out(const struct layer_call *call)
{
	return gpu_array(call->out, call->out_bf16);
}

static inline struct gpu_array gpu_dout(const struct layer_call *call)
{
	return gpu_array(call->dout, call->dout_bf16);
}

/* Returns NULL if the layer has no GPU implementation. */
const struct gpu_layer *gpu_layer_find(const char *name);

/* Fails with the reason if a model that was planned for the CPU could not be built on a GPU. */
int gpu_layers_support(const struct model *model, struct error *err);

#endif
