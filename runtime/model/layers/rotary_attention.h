/* The parts of the layer rotary_attention that the CPU and the GPU share. */
#ifndef DSTRAIN_RUNTIME_ROTARY_ATTENTION_H
#define DSTRAIN_RUNTIME_ROTARY_ATTENTION_H

#include "runtime/model/projection.h"

/* The tensors are the four weights, the biases in the same order, then the two norms. */
enum { QUERY, KEY, VALUE, OUTPUT, PROJECTIONS };

struct projection rotary_projection(const struct layer_call *call, size_t which);
/* The index of the tensor that normalises the heads of QUERY or KEY. */
size_t rotary_norm_tensor(const struct layer_call *call, size_t which);

#endif
