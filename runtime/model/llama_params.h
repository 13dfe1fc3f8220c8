/* Parameters of the layers of the preset llama. `deviation` is the initial standard deviation of
 * the matrices, or 0 for PyTorch's default; it is not an option. */
#ifndef DSTRAIN_RUNTIME_LLAMA_PARAMS_H
#define DSTRAIN_RUNTIME_LLAMA_PARAMS_H

#include <stdbool.h>
#include <stddef.h>

#include "runtime/model/rope.h"

struct rms_norm_params {
	double eps;
};

enum rotary_bias { ROTARY_BIAS_NONE, ROTARY_BIAS_QKV, ROTARY_BIAS_ALL };

extern const char *const rotary_biases[]; /* their names, NULL-terminated */

struct rotary_attention_params {
	size_t heads;
	size_t kv_heads; /* 0: as many as `heads` */
	size_t head_dim; /* 0: the width divided by `heads` */
	int bias;
	bool qk_norm;
	double eps;	  /* of qk_norm */
	struct rope rope; /* only theta is an option of the layer */
	double deviation;
};

struct gated_mlp_params {
	size_t width; /* of the hidden layer; 0: 8/3 of the input's, rounded up to 8 */
	double deviation;
};

#endif
