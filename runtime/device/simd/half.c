/* Floats of 16 bits: IEEE half precision and bfloat16. Branch-free integer arithmetic where there
 * is no instruction; after Fabian Giesen, "float->half variants" (public domain). */
#include <string.h>

#include "runtime/device/simd/simd.h"
#include "runtime/device/stored.h"

enum { BYTES = 2 };

INLINE uint16_t half_from(float value)
{
	const uint32_t smallest_normal = UINT32_C(113) << 23; /* 2^-14 */
	const uint32_t too_large = UINT32_C(143) << 23;	      /* 2^16 */
	const uint32_t infinity = UINT32_C(255) << 23;
	uint32_t bits = bits_of(value), size = bits & 0x7fffffff;
	/* 2^-24, the unit of subnormal halves, is the last bit of 0.5: the addition rounds. */
	uint32_t subnormal = bits_of(float_of(size) + 0.5f) - bits_of(0.5f);
	/* Exponents are biased by 15 instead of 127. A carry out of the mantissa raises the
	 * exponent, up to infinity's. */
	uint32_t normal = (size - (UINT32_C(112) << 23) + 0xfff + ((size >> 13) & 1)) >> 13;
	uint32_t special = pick(size > infinity, 0x7e00, 0x7c00);
	uint32_t half = pick(size < smallest_normal, subnormal, normal);

	half = pick(size >= too_large, special, half);
	return (uint16_t)((bits >> 16 & 0x8000) | half);
}

INLINE float half_to(uint16_t half)
{
	uint32_t size = (half & UINT32_C(0x7fff)) << 13;
	uint32_t sign = (half & UINT32_C(0x8000)) << 16;
	uint32_t normal = size + (UINT32_C(112) << 23);
	uint32_t subnormal = bits_of(float_of(size + (UINT32_C(113) << 23)) - 0x1p-14f);
	uint32_t special = size | UINT32_C(255) << 23;
	uint32_t value = pick(size < UINT32_C(1) << 23, subnormal, normal);

	value = pick(size >= UINT32_C(31) << 23, special, value);
	return float_of(sign | value);
}

static size_t pack_lanes(unsigned char *out, const float *x, size_t count)
{
	size_t i = 0;

#ifdef __AVX512F__
	for (; i + WIDTH <= count; i += WIDTH) {
		__m256i half = _mm512_cvtps_ph(_mm512_loadu_ps(x + i),
					       _MM_FROUND_TO_NEAREST_INT | _MM_FROUND_NO_EXC);

		memcpy(out + BYTES * i, &half, sizeof(half));
	}
#elif defined(__F16C__) && WIDTH == 8
	for (; i + WIDTH <= count; i += WIDTH) {
		__m128i half = _mm256_cvtps_ph(vec_load(x + i), _MM_FROUND_TO_NEAREST_INT);

		memcpy(out + BYTES * i, &half, sizeof(half));
	}
#elif defined(__aarch64__)
	for (; i + WIDTH <= count; i += WIDTH) {
		float16x4_t half = vcvt_f16_f32(vec_load(x + i));

		memcpy(out + BYTES * i, &half, sizeof(half));
	}
#else
	(void)out, (void)x, (void)count;
#endif
	return i;
}

void KERNEL(half_pack)(unsigned char *restrict out, const float *restrict x, size_t count)
{
	for (size_t i = pack_lanes(out, x, count); i < count; i++) {
		uint16_t half = half_from(x[i]);

		memcpy(out + BYTES * i, &half, BYTES);
	}
}

static size_t add_lanes(float *y, const unsigned char *bytes, float scale, size_t count)
{
	size_t i = 0;

#ifdef __AVX512F__
	for (; i + WIDTH <= count; i += WIDTH) {
		__m256i half;

		memcpy(&half, bytes + BYTES * i, sizeof(half));
		vec_store(y + i, vec_load(y + i) + scale * (vec)_mm512_cvtph_ps(half));
	}
#elif defined(__F16C__) && WIDTH == 8
	for (; i + WIDTH <= count; i += WIDTH) {
		__m128i half;

		memcpy(&half, bytes + BYTES * i, sizeof(half));
		vec_store(y + i, vec_load(y + i) + scale * (vec)_mm256_cvtph_ps(half));
	}
#elif defined(__aarch64__)
	for (; i + WIDTH <= count; i += WIDTH) {
		float16x4_t half;

		memcpy(&half, bytes + BYTES * i, sizeof(half));
		vec_store(y + i, vec_load(y + i) + scale * (vec)vcvt_f32_f16(half));
	}
#else
	(void)y, (void)bytes, (void)scale, (void)count;
#endif
	return i;
}

void KERNEL(half_add)(float *restrict y, const unsigned char *restrict bytes, float scale,
		      size_t count)
{
	for (size_t i = add_lanes(y, bytes, scale, count); i < count; i++) {
		uint16_t half;

		memcpy(&half, bytes + BYTES * i, BYTES);
		y[i] += scale * half_to(half);
	}
}

/* Handles NaN separately, as a carry would make it a zero. */
INLINE uint16_t bfloat_from(float value)
{
	const uint32_t infinity = UINT32_C(255) << 23;
	uint32_t bits = bits_of(value);
	uint32_t rounded = (bits + 0x7fff + (bits >> 16 & 1)) >> 16;

	return (uint16_t)pick((bits & 0x7fffffff) > infinity, bits >> 16 | 0x40, rounded);
}

void KERNEL(bfloat_pack)(unsigned char *restrict out, const float *restrict x, size_t count)
{
	for (size_t i = 0; i < count; i++) {
		uint16_t value = bfloat_from(x[i]);

		memcpy(out + BYTES * i, &value, BYTES);
	}
}

void KERNEL(bfloat_add)(float *restrict y, const unsigned char *restrict bytes, float scale,
			size_t count)
{
	for (size_t i = 0; i < count; i++) {
		uint16_t value;

		memcpy(&value, bytes + BYTES * i, BYTES);
		y[i] += scale * float_of((uint32_t)value << 16);
	}
}

INLINE void widen_codes(float *restrict to, const int8_t *restrict codes, float scale, size_t count)
{
	for (size_t i = 0; i < count; i++)
		to[i] = scale * (float)codes[i];
}

static void widen_int8(float *to, const int8_t *codes, const float *scales, size_t at, size_t end)
{
	while (at < end) {
		size_t count = STORED_GROUP - at % STORED_GROUP;

		count = count < end - at ? count : end - at;
		if (count == STORED_GROUP) /* a constant count leaves no scalar loop */
			widen_codes(to, codes + at, scales[at / STORED_GROUP], STORED_GROUP);
		else
			widen_codes(to, codes + at, scales[at / STORED_GROUP], count);
		to += count;
		at += count;
	}
}

INLINE void widen_halves(float *restrict to, const unsigned char *restrict bytes, size_t count,
			 bool bfloat)
{
	for (size_t i = 0; i < count; i++) {
		uint16_t value;

		memcpy(&value, bytes + BYTES * i, BYTES);
		to[i] = bfloat ? float_of((uint32_t)value << 16) : half_to(value);
	}
}

/* Products read the same columns of consecutive rows, which the hardware does not prefetch. */
INLINE void prefetch_later_row(const struct stored *matrix, size_t row, size_t column, size_t count)
{
	enum { AHEAD = 8, LINE_BYTES = LINE * sizeof(float) };
	size_t size = matrix->type == STORED_F32 ? 4 : matrix->type == STORED_INT8 ? 1 : BYTES;
	size_t at = ((row + AHEAD) * matrix->columns + column) * size;

	for (size_t i = 0; i < count * size && row + AHEAD < matrix->rows; i += LINE_BYTES)
		__builtin_prefetch(matrix->bytes + at + i);
}

void KERNEL(widen)(float *to, const struct stored *matrix, size_t row, size_t column, size_t count)
{
	size_t start = row * matrix->columns, at = start + column;
	size_t groups = (matrix->columns + STORED_GROUP - 1) / STORED_GROUP;

	prefetch_later_row(matrix, row, column, count);
	if (matrix->type == STORED_F32)
		memcpy(to, matrix->bytes + at * sizeof(*to), count * sizeof(*to));
	else if (matrix->type == STORED_BF16)
		widen_halves(to, matrix->bytes + at * BYTES, count, true);
	else if (matrix->type == STORED_F16)
		widen_halves(to, matrix->bytes + at * BYTES, count, false);
	else
		widen_int8(to, (const int8_t *)matrix->bytes + start, matrix->scales + row * groups,
			   column, column + count);
}
