/* The output layer of a causal language model, fused with its cross-entropy loss. */
#ifndef DSTRAIN_RUNTIME_MODEL_HEAD_H
#define DSTRAIN_RUNTIME_MODEL_HEAD_H

#include <stddef.h>

#include "runtime/model/layer.h"

struct head_params {
	size_t outputs;	  /* at least the data's vocabulary size */
	const char *tie;  /* static name of the embedding's weight; NULL: the head has its own */
	double deviation; /* initial weight std; 0: PyTorch's default */
};

extern const struct layer layer_head; /* only for presets, so not in the registry */

/*
 * Adds the last layer and sets the loss. The model then computes each micro-batch only up to its
 * last target, so no position may depend on later ones. It never holds the logits of a whole batch,
 * and therefore does not support model_outputs.
 */
int model_add_head(struct model_builder *builder, const char *name,
		   const struct head_params *params, struct error *err);

#endif
