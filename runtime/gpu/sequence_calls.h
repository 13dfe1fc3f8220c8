/* Kernels of sequence layers; see calls.h. */
#ifndef DSTRAIN_RUNTIME_GPU_SEQUENCE_CALLS_H
#define DSTRAIN_RUNTIME_GPU_SEQUENCE_CALLS_H

#include <stdint.h>

/* out[i] = weight[tokens[i]] */
struct embedding_call {
	const float *tokens, *weight; /* weight: [vocabulary][width] */
	float *out;
	uint64_t count; /* tokens */
	uint32_t width;
};

/* grad[token] = the sum of dout[i] over the token's positions, in order; accumulates if `add` is
 * set. One block per vocabulary token (x) and per EMBEDDING_THREADS channels (y). */
struct embedding_backward_call {
	const float *tokens, *dout;
	float *grad;
	uint64_t count;
	uint32_t width, add;
};
enum { EMBEDDING_THREADS = 256 };

/* y = x + row, for each row of x */
struct add_row_call {
	float *y;
	const float *x, *row;
	uint64_t count; /* elements of x */
	uint32_t width;
};

/* Layer norm; see struct norm_rows in runtime/device/norm.h. One warp per row. */
struct layer_norm_call {
	const float *x, *weight, *bias;
	float *y, *stats; /* y may be x */
	uint32_t rows, width;
	float epsilon;
};

/* layer_norm_backward sets dx, which may alias dy, with one warp per row. layer_norm_grads sets
 * dweight and dbias, with one block of LAYER_NORM_THREADS per 32 columns. */
struct layer_norm_backward_call {
	const float *x, *weight, *stats, *dy;
	float *dx, *dweight, *dbias;
	uint32_t rows, width;
};
enum { LAYER_NORM_THREADS = 1024 };

/*
 * Attention for all heads, without materialising the scores. One block of ATTENTION_THREADS per
 * ATTENTION_TILE positions of each head (x) and per ATTENTION_WIDTH channels (y);
 * attention_backward also has one each for queries, keys and values (z). attention_dots must run
 * before attention_backward, with one warp per element of `dots`.
 */
struct attention_call {
	float *qkv;  /* [samples][positions][3][heads][width]: queries, keys and values */
	float *y;    /* [samples][positions][heads][width] */
	float *norm; /* [samples][positions][heads][2]: the maximum score, 1 / the sum of
			exponentials */
	float *dy, *dqkv;
	float *dots; /* [samples][positions][heads]: the sum of y dy */
	uint32_t samples, positions, heads, width, causal;
	float scale; /* multiplies the scores */
};
enum { ATTENTION_TILE = 64, ATTENTION_WIDTH = 128, ATTENTION_THREADS = 256 };

/* y = x * scale where a random number is at least the threshold, else 0. Uses the same draws as
 * runtime/device/rng.c, one for every two features. */
struct dropout_call {
	float *y;
	const float *x; /* [samples][features] */
	uint64_t seed, stream, first;
	uint32_t samples, features, threshold;
	float scale;
};

#define SEQUENCE_KERNELS(X)                                     \
	X(embedding, struct embedding_call)                     \
	X(embedding_backward, struct embedding_backward_call)   \
	X(add_row, struct add_row_call)                         \
	X(layer_norm, struct layer_norm_call)                   \
	X(layer_norm_backward, struct layer_norm_backward_call) \
	X(layer_norm_grads, struct layer_norm_backward_call)    \
	X(attention, struct attention_call)                     \
	X(attention_dots, struct attention_call)                \
	X(attention_backward, struct attention_call)            \
	X(dropout, struct dropout_call)

#endif
