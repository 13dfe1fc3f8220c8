/* Rotary position embedding: Su et al., "RoFormer", 2021. Element i of a head is paired with
 * element i + width / 2, as in Transformers. */
#include "runtime/device/simd/math.h"

void KERNEL(rotate_heads)(float *x, size_t heads, size_t width, const float *angles, float sign)
{
	size_t half = width / 2;

	for (size_t head = 0; head < heads; head++, x += width)
		for (size_t i = 0; i < half; i += WIDTH) {
			size_t rest = half - i;
			vec cosine = vec_load_rest(angles + i, rest);
			vec sine = vec_load_rest(angles + half + i, rest) * sign;
			vec a = vec_load_rest(x + i, rest), b = vec_load_rest(x + half + i, rest);

			vec_store_rest(x + i, a * cosine - b * sine, rest);
			vec_store_rest(x + half + i, b * cosine + a * sine, rest);
		}
}
