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

/* in is [rows][inputs], out is [rows][outputs]. */
void projection_forward(const struct projection *projection, const float *in, float *out);
/* Computes the gradients of the trainable tensors, then din, which may be NULL or alias `in`. */
void projection_backward(const struct projection *projection, const float *in, const float *dout,
			 float *din);

#endif
