/* The products of projection.h on a GPU, with the same contract and device pointers. */
#ifndef DSTRAIN_RUNTIME_MODEL_GPU_PROJECTION_H
#define DSTRAIN_RUNTIME_MODEL_GPU_PROJECTION_H

#include "runtime/model/gpu_layer.h"
#include "runtime/model/projection.h"

void gpu_projection_forward(struct projection projection, const float *in, float *out);
void gpu_projection_backward(struct projection projection, const float *in, const float *dout,
			     float *din);

/* The same for arrays that may be bfloat16. `residual` may be NULL; otherwise it is added to `out`,
 * which must be contiguous float32. */
void gpu_project(struct projection projection, struct gpu_array in, struct gpu_array out,
		 const float *residual);
void gpu_project_back(struct projection projection, struct gpu_array in, struct gpu_array dout,
		      struct gpu_array din);
/* The part of gpu_project_back that computes the gradient of the bias, if it is trainable. */
void gpu_project_bias(struct projection projection, struct gpu_array dout);

#endif
