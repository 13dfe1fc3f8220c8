/* Multithreaded 2D convolution of images [batch][channels][height][width]. Each thread computes one
 * sample at a time from a copy of its planes that stays in cache. */
#ifndef DSTRAIN_RUNTIME_CONV_H
#define DSTRAIN_RUNTIME_CONV_H

#include <stdbool.h>
#include <stddef.h>

struct thread_pool;

enum { CONV_MAX_STRIDE = 8 };

struct conv {
	size_t channels, height, width; /* shape of the input */
	size_t outputs, kernel, stride, padding, groups;
	size_t out_height, out_width;
};

struct conv_call {
	const struct conv *conv;
	size_t batch;
	const float *weight; /* [outputs][channels / groups][kernel][kernel] */
	const float *bias;   /* [outputs]; NULL: none */
	bool relu;
	void *temp;		  /* conv_temp_bytes bytes */
	struct thread_pool *pool; /* not NULL; conv_workspace_bytes reserved per thread */
};

size_t conv_temp_bytes(const struct conv *conv); /* temporary memory for one call */
size_t conv_workspace_bytes(const struct conv *conv);

void conv_forward(const struct conv_call *call, const float *in, float *out);

/* Overwrites weight_gradient, bias_gradient (NULL without bias) and din (may be NULL). With relu,
 * `out` is the forward result, and dout is overwritten. */
void conv_backward(const struct conv_call *call, const float *in, const float *out, float *dout,
		   float *weight_gradient, float *bias_gradient, float *din);

#endif
