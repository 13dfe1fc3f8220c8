/*
 * The matrix products of layers: y = x W^T + b. With LoRA (Hu et al., "LoRA: low-rank adaptation of
 * large language models", 2021, equation 3), W and b are frozen and y gains (alpha / rank) x A^T
 * B^T. A layer declares only W and b; the model builder freezes them and adds A and B with their
 * memory. Results do not depend on the thread count.
 */
#ifndef DSTRAIN_RUNTIME_MODEL_PROJECTION_H
#define DSTRAIN_RUNTIME_MODEL_PROJECTION_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/model/layer.h"

enum { PROJECTION_NO_BIAS = LAYER_TENSORS };

/* Tensors for a layer's plan. `suffix` is a static string such as "q_proj.weight". `deviation` is
 * the initial standard deviation of the weight; 0 selects PyTorch's default. */
struct layer_tensor projection_weight(const char *suffix, size_t outputs, size_t inputs,
				      double deviation);
struct layer_tensor projection_bias(const char *suffix, size_t outputs, size_t inputs,
				    double deviation);

/*
 * Tensor parallelism (Shoeybi et al., "Megatron-LM", 2019, section 3). A projection that is split
 * by outputs reads the whole input, so each member's din is partial. One that is split by inputs
 * has a partial output, and only member 0 adds its bias, which is replicated.
 */
enum projection_split { PROJECTION_WHOLE, PROJECTION_BY_OUTPUTS, PROJECTION_BY_INPUTS };

/* Reduces the planned weight or bias i to the member's slice. The members must divide its size.
 * Does nothing if there is only one member. */
void projection_split(struct layer_plan *plan, size_t i, enum projection_split split,
		      const struct model_part *part);
/* Fails unless the members can divide `count` things equally. `what` names them. */
int projection_check_split(const struct model_part *part, const char *what, size_t count,
			   struct error *err);

/* Returns a member's share of `count` heads or features of a layer whose tensor 0 may be split. */
static inline size_t projection_share(const struct layer_plan *plan, size_t count)
{
	size_t members = plan->tensor[0].placement.members;

	return members ? count / members : count;
}

/* One product within a layer's call. It uses call->pool, so pool work must not run it. */
struct projection {
	const struct layer_call *call;
	size_t weight, bias; /* indices in the layer's plan; bias may be PROJECTION_NO_BIAS */
	size_t rows;	     /* at most the positions of the largest batch */
	size_t out_step;     /* floats between rows of out and dout; 0: contiguous */
	bool relu;	     /* forward applies relu last; backward ignores it */
	bool adds_din;	     /* backward adds to din instead of overwriting it */
	bool accumulate; /* backward adds to the tensors' gradients even without call->accumulate */
};

bool projection_adds_bias(const struct projection *projection);
/* in is [rows][inputs], out is [rows][outputs]. */
void projection_forward(struct projection projection, const float *in, float *out);
/* Computes the gradients of the trainable tensors, then din, which may be NULL or alias `in`. */
void projection_backward(struct projection projection, const float *in, const float *dout,
			 float *din);

#endif
