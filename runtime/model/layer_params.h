/* Parameters of layers used by presets. */
#ifndef DSTRAIN_RUNTIME_LAYER_PARAMS_H
#define DSTRAIN_RUNTIME_LAYER_PARAMS_H

#include <stdbool.h>
#include <stddef.h>

struct linear_params {
	size_t outputs;
	bool bias;
	const char *tie;  /* borrowed; NULL: none */
	double deviation; /* initial weight std; 0: PyTorch's default; not an option */
	int split;	  /* enum projection_split; not an option */
};

struct embedding_params {
	size_t rows, width;
	double deviation; /* initial weight std; 0 means 1; not an option */
};

struct position_params {
	double deviation; /* as in embedding_params */
	size_t rows;	  /* 0: the length of the input; not an option */
};

struct gelu_params {
	int approximate; /* 1: tanh approximation */
};

struct attention_params {
	size_t heads;
	bool causal, bias;
	/* Initial weight std, as for linear layers; last_deviation applies to c_proj. */
	double deviation, last_deviation;
};

enum bag_mode { BAG_MEAN, BAG_SUM };

struct embedding_bag_params {
	size_t width;
	int mode;
};

struct dropout_params {
	double rate;
};

struct conv2d_params {
	size_t channels, kernel, stride, padding, groups;
	bool bias;
};

struct pool2d_params {
	size_t kernel, stride, padding; /* stride 0: the kernel size */
};

struct batch_norm_params {
	double eps, momentum;
	bool sync; /* compute statistics over the global batch if there are peers */
};

struct group_norm_params {
	size_t groups;
	double eps;
};

#endif
