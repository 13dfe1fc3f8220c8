/*
 * Convolution with 3 x 3 windows as F(2 x 2, 3 x 3), with 16 multiplications per tile of 2 x 2
 * pixels instead of 36: Y = A^T [(G g G^T) * (B^T d B)] A. Lavin and Gray, "Fast algorithms for
 * convolutional neural networks", 2016, equations 7 and 8. Each lane of a vector is one tile.
 */
#include "runtime/device/conv_view.h"

#include "runtime/device/simd/math.h"

enum { LANES = CONV_LANES, VECS = LANES / WIDTH, BLOCK = CONV_BLOCK, POINTS = CONV_POINTS };
/* Channels whose sums stay in registers. */
enum { CHANNELS = REGISTERS / 2 / VECS < BLOCK ? REGISTERS / 2 / VECS : BLOCK };

/* d = B^T d, for four elements that are `step` apart */
INLINE void input_line(vec *d, size_t step)
{
	vec d0 = d[0], d1 = d[step], d2 = d[2 * step], d3 = d[3 * step];

	d[0] = d0 - d2;
	d[step] = d1 + d2;
	d[2 * step] = d2 - d1;
	d[3 * step] = d1 - d3;
}

/* Transforms the windows of a group of tiles, to [POINTS][step] with step >= channels * LANES. */
static void transform_input(const struct conv_product *p, size_t group, float *to, size_t step)
{
	const float *copy = p->copy + p->group_at[group];

	for (size_t i = 0; i < p->taps / POINTS * VECS; i++, to += WIDTH) {
		const size_t *tap_at = p->tap_at + i / VECS * POINTS;
		vec d[POINTS];

		UNROLLED (t, POINTS)
			d[t] = vec_load(copy + tap_at[t] + i % VECS * WIDTH);
		UNROLLED (column, 4)
			input_line(d + column, 4);
		UNROLLED (row, 4)
			input_line(d + 4 * row, 1);
		UNROLLED (t, POINTS)
			vec_store(to + t * step, d[t]);
	}
}

/* Sums one point over the input channels, for CHANNELS outputs. */
INLINE void sum_point(const float *weight, const float *x, size_t inputs, vec (*to)[VECS])
{
	vec sum[CHANNELS][VECS] = { 0 };

#pragma GCC unroll 4
	for (size_t c = 0; c < inputs; c++, weight += BLOCK, x += LANES)
		UNROLLED (k, CHANNELS)
			UNROLLED (v, VECS)
				sum[k][v] += vec_element(weight, k) * vec_load(x + v * WIDTH);
	UNROLLED (k, CHANNELS)
		UNROLLED (v, VECS)
			to[k][v] = sum[k][v];
}

/* rows = A^T m A + bias, for vector v of channel k */
INLINE void transform_output(vec (*m)[BLOCK][VECS], size_t k, size_t v, float bias, bool relu,
			     float (*rows)[2 * LANES])
{
	vec t[2][4];

	UNROLLED (i, 4) {
		t[0][i] = m[i][k][v] + m[4 + i][k][v] + m[8 + i][k][v];
		t[1][i] = m[4 + i][k][v] - m[8 + i][k][v] - m[12 + i][k][v];
	}
	UNROLLED (row, 2) {
		vec left = t[row][0] + t[row][1] + t[row][2] + bias;
		vec right = t[row][1] - t[row][2] - t[row][3] + bias;
		float *to = rows[row] + 2 * v * WIDTH;

		left = relu ? vec_relu(left) : left;
		right = relu ? vec_relu(right) : right;
		vec_store(to, __builtin_shufflevector(left, right, VEC_LOW));
		vec_store(to + WIDTH, __builtin_shufflevector(left, right, VEC_HIGH));
	}
}

/* Copies `count` pixels of each channel of a block. */
INLINE void store_pixels(float *to, size_t plane, const float *from, size_t count)
{
	for (size_t i = 0; i < count; i += WIDTH)
		UNROLLED (k, BLOCK)
			vec_store_rest(to + k * plane + i,
				       vec_load_rest(from + k * 4 * LANES + i, count - i),
				       count - i);
}

/* Stores rows[BLOCK][2][2 * LANES], the tiles of a group, which may span several rows of tiles. */
static void store_tiles(const struct conv_product *p, size_t group, const float *rows, float *out)
{
	size_t across = (p->width + 1) / 2, height = p->plane / p->width;
	size_t y = group * LANES / across * 2, x = group * LANES % across * 2;

	for (size_t at = 0; at < 2 * LANES && y < height; at += 2 * across - x, x = 0, y += 2) {
		size_t count = p->width - x < 2 * LANES - at ? p->width - x : 2 * LANES - at;

		for (size_t row = 0; row < 2 && y + row < height; row++)
			store_pixels(out + (y + row) * p->width + x, p->plane,
				     rows + row * 2 * LANES + at, count);
	}
}

static void run_block(const struct conv_product *p, size_t group, size_t first, const float *input,
		      size_t step)
{
	const float *weight = p->weight + first * p->taps;
	size_t inputs = p->taps / POINTS;
	vec m[POINTS][BLOCK][VECS];
	_Alignas(64) float rows[BLOCK][2][2 * LANES];

	for (size_t t = 0; t < POINTS; t++, weight += inputs * BLOCK, input += step)
		for (size_t k = 0; k < BLOCK; k += CHANNELS)
			sum_point(weight + k, input, inputs, m[t] + k);
	for (size_t k = 0; k < BLOCK; k++)
		for (size_t v = 0; v < VECS; v++)
			transform_output(m, k, v, p->bias ? p->bias[first + k] : 0, p->relu,
					 rows[k]);
	store_tiles(p, group, (const float *)rows, p->out + first * p->plane);
}

void KERNEL(conv_winograd)(const struct conv_product *p, float *temp)
{
	size_t step = (p->taps / POINTS + 1) * LANES; /* spreads the points over the cache's sets */

	for (size_t group = 0; group < p->groups; group++) {
		transform_input(p, group, temp, step);
		for (size_t first = 0; first < p->channels; first += BLOCK)
			run_block(p, group, first, temp, step);
	}
}
