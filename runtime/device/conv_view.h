/*
 * Parameters of the convolution kernels. Output pixels are processed in groups of LANES. A tap is
 * one element of the window in one channel. The input planes are copied to a layout in which the
 * LANES values of tap t for pixel group g are contiguous, at tap_at[t] + group_at[g].
 */
#ifndef DSTRAIN_RUNTIME_CONV_VIEW_H
#define DSTRAIN_RUNTIME_CONV_VIEW_H

#include <stdbool.h>
#include <stddef.h>

enum { CONV_LANES = 16, CONV_BLOCK = 8, CONV_POINTS = 4 * 4 };

/*
 * Windows of rows x columns elements over zero-padded planes, starting at (top, left), with stride
 * `step`.
 *
 * If the output rows consist of whole groups, the copy holds each padded row once, or `step` times
 * (columns 0, step, 2 step, ...; then 1, step + 1, ...). Otherwise it holds one plane, as wide as
 * the output, for each window column and each row modulo `step`.
 */
struct conv_view {
	size_t channels, height, width;
	ptrdiff_t top, left;
	size_t rows, columns, step;
	size_t out_height, out_width;
	/* layout of the copy */
	bool by_row;
	size_t copies_down, copies_across; /* number of copies of each plane */
	size_t lines, pitch;		   /* size of one copy of a plane */
	size_t row_step;		   /* plane rows between consecutive lines */
};

/*
 * out[k][pixel] = bias[k] + the sum over taps of weight * input of the tap
 *
 * For conv_winograd, the copy has windows of 4 x 4 at stride 2, one for each tile of 2 x 2 pixels.
 * All blocks are full, and the weights of each are transformed: [CONV_POINTS][inputs][CONV_BLOCK].
 * Its `temp` has (taps + CONV_POINTS) * LANES floats.
 */
struct conv_product {
	const float *copy;
	const size_t *tap_at, *group_at;
	size_t taps, groups, pixels;
	const float *weight;	/* [channels / block, rounded up][taps][block], padded with zeros */
	const float *bias;	/* laid out like the weights of one tap; NULL: none */
	size_t channels, block; /* block <= CONV_BLOCK */
	bool relu;
	float *out;   /* [channels][plane] */
	size_t plane; /* floats between channels */
	size_t width; /* of the output */
};

/* sum[tap][lane] += the sum over pixels of turned[pixel][lane] * input of the tap */
struct conv_gradient {
	const float *copy;
	const size_t *tap_at, *group_at;
	size_t taps, groups;
	size_t lanes;	     /* LANES or twice as many */
	size_t channels;     /* lanes in use */
	const float *turned; /* [groups * LANES][lanes] */
	float *sum;	     /* [taps][lanes] */
	float *bias;	     /* [lanes] += the sum of turned; NULL: not needed */
};

#endif
