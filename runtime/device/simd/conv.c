/* Kernels of convolutions. */
#include "runtime/device/conv_view.h"

#include "runtime/device/simd/simd.h"

enum { LANES = CONV_LANES, VECS = LANES / WIDTH };

/* Loads lanes [first, end) of WIDTH; the others are 0, and are not read. */
INLINE vec load_lanes(const float *from, size_t first, size_t end)
{
#if WIDTH == 16
	return _mm512_maskz_loadu_ps((__mmask16)((1u << end) - (1u << first)), from);
#elif WIDTH == 8
	return _mm256_maskload_ps(from, _mm256_andnot_si256(vec_first(first), vec_first(end)));
#else
	float lanes[WIDTH] = { 0 };

	if (first == 0 && end == WIDTH)
		return vec_load(from);
	for (size_t i = first; i < end; i++)
		lanes[i] = from[i];
	return vec_load(lanes);
#endif
}

/* The range of the WIDTH columns from `at` on that are inside [0, width). */
struct inside {
	size_t first, end;
};

static struct inside inside_of(ptrdiff_t at, size_t width)
{
	ptrdiff_t first = at < 0 ? -at : 0, end = (ptrdiff_t)width - at;

	first = first < WIDTH ? first : WIDTH;
	end = end < WIDTH ? end : WIDTH;
	return (struct inside){ (size_t)first, (size_t)(end > first ? end : first) };
}

#if WIDTH == 16
#define VEC_EVEN 0, 2, 4, 6, 8, 10, 12, 14, 16, 18, 20, 22, 24, 26, 28, 30
#elif WIDTH == 8
#define VEC_EVEN 0, 2, 4, 6, 8, 10, 12, 14
#else
#define VEC_EVEN 0, 2, 4, 6
#endif

/* Loads the elements at, at + step, ... of a row of `width`; zeros outside. */
INLINE vec load_steps(const float *row, ptrdiff_t at, size_t step, size_t width)
{
	vec x = { 0 };

	for (ptrdiff_t i = 0; i < WIDTH; i++, at += (ptrdiff_t)step)
		if (at >= 0 && at < (ptrdiff_t)width)
			x[i] = row[at];
	return x;
}

/* Copies WIDTH elements of every line of a plane, from column x on. Those beyond a line are written
 * again later, as columns are copied from the last to the first. */
INLINE void copy_column(const struct conv_view *v, const float *plane, ptrdiff_t y, ptrdiff_t left,
			const size_t step, size_t x, float *copy)
{
	ptrdiff_t at = left + (ptrdiff_t)(x * v->step);
	struct inside low = inside_of(at, v->width), high = inside_of(at + WIDTH, v->width);

	copy += x;
	for (size_t line = 0; line < v->lines; line++, y += v->row_step, copy += v->pitch) {
		const float *row = plane + y * (ptrdiff_t)v->width;
		vec z = { 0 };

		if ((size_t)y < v->height) {
			if (step == 1)
				z = load_lanes(row + at, low.first, low.end);
			else if (step == 2)
				z = __builtin_shufflevector(
					load_lanes(row + at, low.first, low.end),
					load_lanes(row + at + WIDTH, high.first, high.end),
					VEC_EVEN);
			else
				z = load_steps(row, at, v->step, v->width);
		}
		vec_store(copy, z);
	}
}

/* Copies one plane at a time, which stays in the L1 cache. `step` is a constant, or 0 for any. */
INLINE void copy_planes(const struct conv_view *v, const float *planes, const size_t step,
			float *copy)
{
	for (size_t i = 0; i < v->copies_down * v->copies_across; i++) {
		ptrdiff_t top = v->top + (ptrdiff_t)(i / v->copies_across);
		ptrdiff_t left = v->left + (ptrdiff_t)(i % v->copies_across);

		for (size_t c = 0; c < v->channels; c++, copy += v->lines * v->pitch)
			for (size_t x = (v->pitch - 1) / WIDTH + 1; x-- > 0;)
				copy_column(v, planes + c * v->height * v->width, top, left, step,
					    x * WIDTH, copy);
	}
	for (size_t i = 0; i < LANES; i += WIDTH)
		vec_store(copy + i, (vec){ 0 });
}

/* Copies to [down][across][channel][line][pitch], followed by LANES zeros */
void KERNEL(conv_copy)(const struct conv_view *view, const float *planes, float *copy)
{
	const struct conv_view v = *view;

	if (v.step == 1)
		copy_planes(&v, planes, 1, copy);
	else if (v.step == 2)
		copy_planes(&v, planes, 2, copy);
	else
		copy_planes(&v, planes, 0, copy);
}

/* Size of a tile, whose sums fill the registers: channels, and vectors of pixels. */
enum { TILE_CHANNELS = REGISTERS == 32 ? 8 : 4, TILE_VECS = WIDTH == 16 ? 2 : 3 };
_Static_assert(CONV_BLOCK % TILE_CHANNELS == 0, "blocks consist of whole tiles");

/* Stores the vectors of one channel from vector `place` of the pixels on. */
INLINE void end_channel(const struct conv_product *p, size_t channel, size_t place, const vec *sum,
			const size_t vecs)
{
	float *to = p->out + channel * p->plane;

	if (channel >= p->channels) /* padding */
		return;
	UNROLLED (v, vecs) {
		size_t pixel = (place + v) * WIDTH;
		vec x = p->relu ? vec_relu(sum[v]) : sum[v];

		if (pixel + WIDTH <= p->pixels)
			vec_store(to + pixel, x);
		else if (pixel < p->pixels)
			vec_store_part(to + pixel, x, p->pixels - pixel);
	}
}

/* Computes channels of one block, the first at `part` in it; `channels` and `vecs` are compile-time
 * constants. */
INLINE void product_tile(const struct conv_product *p, size_t block, size_t part, size_t place,
			 const size_t channels, const size_t vecs)
{
	const float *weight = p->weight + block * p->taps + part;
	const float *at[TILE_VECS];
	vec sum[TILE_CHANNELS * TILE_VECS];

	UNROLLED (v, vecs) {
		at[v] = p->copy + p->group_at[(place + v) / VECS] + (place + v) % VECS * WIDTH;
	}
	UNROLLED (k, channels) {
		UNROLLED (v, vecs) {
			sum[k * vecs + v] =
				p->bias ? vec_all(p->bias[block + part + k]) : (vec){ 0 };
		}
	}
	for (size_t t = 0; t < p->taps; t++, weight += p->block) {
		size_t tap_at = p->tap_at[t];
		vec x[TILE_VECS];

		UNROLLED (v, vecs) {
			x[v] = vec_load(at[v] + tap_at);
		}
		UNROLLED (k, channels) {
			vec w = channels % WIDTH == 0 ? vec_element(weight, k) : vec_all(weight[k]);

			UNROLLED (v, vecs) {
				sum[k * vecs + v] += w * x[v];
			}
		}
	}
	UNROLLED (k, channels) {
		end_channel(p, block + part + k, place, sum + k * vecs, vecs);
	}
}

/* All pixels of some channels of a block. */
INLINE void product_of(const struct conv_product *p, size_t block, size_t part, size_t place,
		       size_t vecs, const size_t channels)
{
	if (vecs == TILE_VECS)
		product_tile(p, block, part, place, channels, TILE_VECS);
	else if (vecs == 2)
		product_tile(p, block, part, place, channels, 2);
	else
		product_tile(p, block, part, place, channels, 1);
}

static void product_part(const struct conv_product *p, size_t block, size_t part, size_t place,
			 size_t vecs, size_t channels)
{
	switch (channels) {
	case 1: product_of(p, block, part, place, vecs, 1); break;
	case 2: product_of(p, block, part, place, vecs, 2); break;
	case 3: product_of(p, block, part, place, vecs, 3); break;
	case 4: product_of(p, block, part, place, vecs, 4); break;
#if REGISTERS == 32
	case 5: product_of(p, block, part, place, vecs, 5); break;
	case 6: product_of(p, block, part, place, vecs, 6); break;
	case 7: product_of(p, block, part, place, vecs, 7); break;
	case 8: product_of(p, block, part, place, vecs, 8); break;
#endif
	}
}

void KERNEL(conv_product)(const struct conv_product *p)
{
	size_t end = (p->pixels + WIDTH - 1) / WIDTH, vecs;
	size_t parts = (p->block + TILE_CHANNELS - 1) / TILE_CHANNELS;

	for (size_t place = 0; place < end; place += vecs) {
		vecs = end - place < TILE_VECS ? end - place : TILE_VECS;
		for (size_t block = 0; block < p->channels; block += p->block)
			for (size_t i = 0; i < parts; i++) {
				size_t part = p->block * i / parts;

				product_part(p, block, part, place, vecs,
					     p->block * (i + 1) / parts - part);
			}
	}
}

/* Transposes to turned[pixel][lane], padded with zeros to whole groups and vectors. */
void KERNEL(conv_turn)(const float *planes, size_t plane, size_t channels, size_t pixels,
		       float *turned, size_t lanes)
{
	size_t padded = (pixels + LANES - 1) / LANES * LANES;

	for (size_t p = 0; p < padded; p += WIDTH)
		for (size_t k = 0; k < channels; k += WIDTH) {
			size_t left = pixels > p ? pixels - p : 0;
			vec x[WIDTH];

			UNROLLED (i, WIDTH) {
				const float *from = planes + (k + i) * plane + p;

				if (k + i >= channels)
					x[i] = (vec){ 0 };
				else if (left >= WIDTH)
					x[i] = vec_load(from);
				else
					x[i] = vec_load_part(from, left);
			}
			vec_transpose(x);
			UNROLLED (i, WIDTH) {
				vec_store(turned + (p + i) * lanes + k, x[i]);
			}
		}
}

/* Size of a tile: taps, and vectors of lanes. A tile of one vector has MOST_TAPS. */
enum { MOST_TAPS = 12, TILE_TAPS = WIDTH == 16 ? MOST_TAPS : REGISTERS == 32 ? 5 : 6 };
enum { TILE_LANES = WIDTH == 4 && REGISTERS == 32 ? 4 : 2 };
enum { FEW_TAPS = 3 };

/* Keeps the sums of a few taps, `vecs` vectors of lanes each, in registers for all pixels. */
INLINE void gradient_tile(const struct conv_gradient *s, size_t tap, size_t lane, const size_t taps,
			  const size_t vecs)
{
	float *to = s->sum + tap * s->lanes + lane;
	const float *turned = s->turned + lane;
	vec sum[TILE_TAPS * TILE_LANES];

	UNROLLED (t, taps) {
		UNROLLED (v, vecs) {
			sum[t * vecs + v] = vec_load(to + t * s->lanes + v * WIDTH);
		}
	}
	for (size_t group = 0; group < s->groups; group++) {
		const float *at[MOST_TAPS];

		UNROLLED (t, taps) {
			at[t] = s->copy + s->group_at[group] + s->tap_at[tap + t];
			__asm__("" : "+r"(at[t])); /* indexed addresses cost extra operations */
		}
		UNROLLED (i, LANES) {
			vec x[TILE_LANES];

			UNROLLED (v, vecs) {
				x[v] = vec_load(turned + v * WIDTH);
			}
			UNROLLED (t, taps) {
				UNROLLED (v, vecs) {
					sum[t * vecs + v] =
						vec_add_product(sum[t * vecs + v], x[v], at[t], i,
								vecs == 1 || t % 3 == 1);
				}
			}
			turned += s->lanes;
		}
	}
	UNROLLED (t, taps) {
		UNROLLED (v, vecs) {
			vec_store(to + t * s->lanes + v * WIDTH, sum[t * vecs + v]);
		}
	}
}

INLINE void gradient_taps(const struct conv_gradient *s, size_t lane, const size_t taps,
			  const size_t vecs)
{
	size_t tap = 0;

	for (; tap + taps <= s->taps; tap += taps)
		gradient_tile(s, tap, lane, taps, vecs);
	for (; tap + FEW_TAPS <= s->taps; tap += FEW_TAPS)
		gradient_tile(s, tap, lane, FEW_TAPS, vecs);
	for (; tap < s->taps; tap++)
		gradient_tile(s, tap, lane, 1, vecs);
}

static void add_bias(const struct conv_gradient *s)
{
	for (size_t lane = 0; lane < s->channels; lane += WIDTH) {
		vec sum = vec_load(s->bias + lane);

		for (size_t p = 0; p < s->groups * LANES; p++)
			sum += vec_load(s->turned + p * s->lanes + lane);
		vec_store(s->bias + lane, sum);
	}
}

void KERNEL(conv_gradient)(const struct conv_gradient *gradient)
{
	size_t lane = 0;

	for (; lane + (TILE_LANES - 1) * WIDTH < gradient->channels; lane += TILE_LANES * WIDTH)
		gradient_taps(gradient, lane, TILE_TAPS, TILE_LANES);
	for (; lane < gradient->channels; lane += WIDTH)
		gradient_taps(gradient, lane, MOST_TAPS, 1);
	if (gradient->bias)
		add_bias(gradient);
}
