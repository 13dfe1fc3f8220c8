/* Code shared by pooling layers: everything except the per-plane kernel. */
#ifndef DSTRAIN_RUNTIME_MODEL_LAYERS_POOL2D_H
#define DSTRAIN_RUNTIME_MODEL_LAYERS_POOL2D_H

#include "runtime/device/pool.h"
#include "runtime/model/layer_params.h"

struct error;
struct layer_call;
struct shape;

/* clang-format off */
#define POOL2D_OPTIONS(kernel_max, padding_max, padding_summary) \
	{ "kernel", OPT_COUNT, offsetof(struct pool2d_params, kernel), "2", "kernel size, in pixels", \
	  .min = 1, .max = kernel_max }, \
	{ "stride", OPT_COUNT, offsetof(struct pool2d_params, stride), "0", \
	  "stride, in pixels; 0: the kernel size", .min = 0, .max = 64 }, \
	{ "padding", OPT_COUNT, offsetof(struct pool2d_params, padding), "0", \
	  padding_summary "; at most half the kernel size", .min = 0, .max = padding_max }
/* clang-format on */

/* Computes the output shape. */
int pool2d_shape(const struct pool2d_params *params, const struct shape *input,
		 struct shape *output, struct error *err);

/* Pools one channel of one sample. `which` has one byte per output, kept from forward to backward,
 * if the layer's plan requests scratch. */
typedef void pool2d_plane(const struct pool *pool, const float *from, float *to,
			  unsigned char *which);

/* Run `plane` on every plane of a batch, on the layer's thread pool. */
void pool2d_forward(const struct layer_call *call, pool2d_plane *plane, const float *in,
		    float *out);
void pool2d_backward(const struct layer_call *call, pool2d_plane *plane, const float *dout,
		     float *din);

#endif
