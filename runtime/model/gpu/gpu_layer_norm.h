/* Layer and RMS normalisation on a GPU, for all layers that contain one. */
#ifndef DSTRAIN_RUNTIME_MODEL_GPU_LAYER_NORM_H
#define DSTRAIN_RUNTIME_MODEL_GPU_LAYER_NORM_H

#include "runtime/model/gpu_layer.h"

/*
 * The backward pass of the kernel call `norm`, whose weight is the layer's tensor `weight`; a bias
 * is the next tensor. Computes the gradients of the trainable tensors, honouring call->accumulate,
 * and dx unless its pointer is NULL. Of `back`, the caller sets dy, dx, dx_bf16 and add.
 */
void gpu_normalise_back(const struct layer_call *call, size_t weight,
			const struct layer_norm_call *norm, struct layer_norm_backward_call back);

#endif
