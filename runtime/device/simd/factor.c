/* Operations on the columns of low-rank factors. All instruction sets give the same bits. */
#include "runtime/device/simd/simd.h"

#include <math.h>

enum { LANES = 32, VECTORS = LANES / WIDTH }; /* partial sums */

INLINE float add_lanes(vec sum[VECTORS])
{
	float lane[LANES];

	memcpy(lane, sum, sizeof(lane));
	UNROLLED (level, 5)
		for (size_t i = 0; i < (size_t)LANES / 2 >> level; i++)
			lane[i] += lane[i + (LANES / 2 >> level)];
	return lane[0];
}

float KERNEL(sum_magnitudes)(const float *x, size_t count)
{
	size_t whole = count - count % LANES;
	vec sum[VECTORS] = { 0 };
	float rest = 0;

	for (size_t i = 0; i < whole; i += LANES)
		UNROLLED (v, VECTORS)
			sum[v] += (vec)((vec_mask)vec_load(x + i + v * WIDTH) & 0x7fffffff);
	for (size_t i = whole; i < count; i++)
		rest += fabsf(x[i]);
	return add_lanes(sum) + rest;
}

void KERNEL(orthogonalise)(float *restrict x, const float *restrict unit, size_t count)
{
	size_t whole = count - count % LANES;
	vec sum[VECTORS] = { 0 };
	float dot = 0;

	for (size_t i = 0; i < whole; i += LANES)
		UNROLLED (v, VECTORS)
			sum[v] += vec_load(x + i + v * WIDTH) * vec_load(unit + i + v * WIDTH);
	for (size_t i = whole; i < count; i++)
		dot += x[i] * unit[i];
	dot += add_lanes(sum);
	for (size_t i = 0; i < count; i++)
		x[i] -= dot * unit[i];
}

/* A sum with `shift` drops the bits below the unit, and Veltkamp's product all but eight. */
void KERNEL(shorten)(float *restrict x, const float *restrict squares, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		uint32_t half_exponent = bits_of(squares[i] + 0x1p-100f) >> 24;
		float shift = 1.5f * float_of((half_exponent + 77) << 23);
		float y = (x[i] + shift) - shift, product = 65537 * y;

		x[i] = product - (product - y);
	}
}
