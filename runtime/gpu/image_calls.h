/* Kernels of image layers; see calls.h. Images are [sample][channel][height][width]; a plane is one
 * channel of one sample. */
#ifndef DSTRAIN_RUNTIME_GPU_IMAGE_CALLS_H
#define DSTRAIN_RUNTIME_GPU_IMAGE_CALLS_H

#include <stdint.h>

/* A square window that moves over planes. */
struct image_window {
	uint32_t kernel, stride, padding;
	uint32_t height, width, out_height, out_width;
};

/*
 * im2col: to[channel][ky][kx][sample][oy][ox] is the pixel at (ky, kx) of a window, or 0 outside
 * the image. col2im: each pixel is the sum of the elements that im2col copies it to. For pooling
 * and its backward pass, `from` and `to` are images.
 */
struct window_call {
	const float *from;
	float *to;
	unsigned char *which; /* index of each window's maximum; NULL: average pooling */
	struct image_window window;
	uint32_t samples, channels;
};

/* to[j][i][k] = from[i][j][k] + bias[i], then relu; `from` is [rows][columns][inner] */
struct swap_call {
	float *to;
	const float *from, *bias; /* bias may be NULL */
	uint32_t rows, columns, inner, relu;
};

/* sum[c] = scale * the sum of x[sample][c][k] over samples and k. One block per channel. */
struct sum_planes_call {
	float *sum;
	const float *x;
	uint32_t samples, channels, inner;
	float scale;
};

/* to[i][k] = scale * from[i] */
struct spread_call {
	float *to;
	const float *from;
	uint64_t count; /* elements of `to` */
	uint32_t inner;
	float scale;
};

/* Normalisation of a plane: y = weight s (x - mean) + bias, then relu, where s is the inverse
 * standard deviation. dx = s (weight dy - r - q (x - mean)), where dy counts only if y > 0 with
 * relu. */
struct device_norm {
	float mean, s, weight, bias, q, r;
};

/* Groups of values that are normalised together: element j of plane i is at i * next + j * step. */
struct planes {
	uint32_t count, next, step;
};

/* moments[i] = { mean, sum of squared deviations } of plane i. One block per plane. */
struct plane_moments_call {
	const float *x;
	float *moments; /* [planes][2] */
	struct planes planes;
};

/* sums[i] = { sum(dy), sum(dy (x - mean)) } of plane i, using norm[i % norms]. One block per plane.
 */
struct plane_sums_call {
	const float *x, *dy;
	const struct device_norm *norm;
	float *sums; /* [planes][2] */
	struct planes planes;
	uint32_t norms, relu;
};

/* Element i uses norm[i / inner % norms]. */
struct plane_scale_call {
	float *y; /* plane_backward: dx */
	const float *x, *dy;
	const struct device_norm *norm;
	uint64_t count;
	uint32_t inner, norms, relu;
};

/* Merges the moments of planes [samples][channels] of `count` values each. One warp per channel. */
struct batch_moments_call {
	const float *moments;
	float *mean, *variance;
	uint32_t samples, channels, count;
};

/* Computes batch norm's coefficients from the moments of each channel. */
struct batch_norms_call {
	const float *weight, *bias, *mean, *variance;
	struct device_norm *norm;
	uint32_t channels;
	float eps;
};

/* first[c * step], second[c * step] = the sums of pairs[sample][c]. One warp per channel. */
struct sum_pairs_call {
	const float *pairs;
	float *first, *second;
	uint32_t samples, channels, step;
};

/* Batch norm's gradients: see layer_batch_norm.c. */
struct batch_gradients_call {
	const float *own,
		*all; /* [channels][2] sums over this rank's samples, and over all ranks */
	const float *running_mean, *running_var, *mean, *variance;
	float *dweight, *dbias, *drunning_mean, *drunning_var, *dbatches;
	struct device_norm *norm; /* sets q and r */
	uint32_t channels, training;
	float numbers;	       /* values behind each channel's statistics */
	float unbiased, share; /* factors for the variance, and for running-statistic gradients */
};

/* Group norm: `groups` groups over all samples, each with `members` channels of `count` values. */
struct group_norm_call {
	const float *moments; /* [groups][2] */
	const float *weight, *bias;
	struct device_norm *norm; /* [groups][members] */
	float *sums;		  /* [groups][members][2]; group_gradients scales the second */
	uint32_t groups, members, channels, count;
	float eps;
};

#define IMAGE_KERNELS(X)                                \
	X(im2col, struct window_call)                   \
	X(col2im, struct window_call)                   \
	X(max_pool, struct window_call)                 \
	X(avg_pool, struct window_call)                 \
	X(pool_backward, struct window_call)            \
	X(swap, struct swap_call)                       \
	X(sum_planes, struct sum_planes_call)           \
	X(spread, struct spread_call)                   \
	X(plane_moments, struct plane_moments_call)     \
	X(plane_sums, struct plane_sums_call)           \
	X(plane_scale, struct plane_scale_call)         \
	X(plane_backward, struct plane_scale_call)      \
	X(batch_moments, struct batch_moments_call)     \
	X(batch_norms, struct batch_norms_call)         \
	X(sum_pairs, struct sum_pairs_call)             \
	X(batch_gradients, struct batch_gradients_call) \
	X(group_norms, struct group_norm_call)          \
	X(group_gradients, struct group_norm_call)

#endif
