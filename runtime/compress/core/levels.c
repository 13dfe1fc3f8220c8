/* Stochastic quantisation to levels of a norm. */
#include "runtime/compress/core/levels.h"

#include <assert.h>
#include <float.h>
#include <math.h>

#include "runtime/compress/core/bits.h"
#include "runtime/compress/core/codes.h"
#include "runtime/compress/core/compress.h"
#include "runtime/device/kernels.h"

enum { SCALE = 4 };

const char *const levels_norms[] = { "inf", "2", NULL };

unsigned levels_of(unsigned width)
{
	assert(width >= 2 && width <= 16);
	return (1u << (width - 1)) - 1;
}

/* Avoids the limits of floats: neither `up` nor `inverse` is subnormal or infinite. */
struct code_rule levels_rule(float norm, uint32_t levels, uint32_t sign)
{
	struct code_rule rule = { .up = 1, .most = levels, .sign = sign };

	if (norm == 0)
		return rule;
	if (norm < 0x1p-60f)
		rule.up = 0x1p60f;
	if (norm > 0x1p60f)
		rule.up = 0x1p-60f;
	rule.inverse = (float)levels / (norm * rule.up);
	return rule;
}

/* The highest level is the norm itself, so that no intermediate value exceeds it. */
void levels_table(float *table, unsigned width, float norm, float scale)
{
	unsigned levels = levels_of(width), sign = 1u << (width - 1);

	for (unsigned i = 0; i <= levels; i++) {
		table[i] = scale * (norm * ((float)i / (float)levels));
		table[i + sign] = -table[i];
	}
}

static size_t block_of(const struct levels *levels, size_t count)
{
	return levels->block && levels->block < count ? levels->block : count;
}

static size_t levels_length_of(const struct levels *levels, size_t count)
{
	return SCALE + bits_size(count, (unsigned)levels->width);
}

size_t levels_length(const struct levels *levels, size_t count)
{
	size_t block = block_of(levels, count);

	if (count == 0)
		return 0;
	return count / block * levels_length_of(levels, block) +
	       (count % block ? levels_length_of(levels, count % block) : 0);
}

/* At least the maximum |x|, and finite, despite rounding. */
static float levels_norm_of(const struct levels *levels, const float *x, size_t count)
{
	float largest = codes_largest(x, count);
	double norm = 0;

	if (levels->norm == LEVELS_EUCLIDEAN)
		norm = fmin(sqrt(kernels()->sum_squares(x, count)), (double)FLT_MAX);
	return fmaxf((float)norm, largest);
}

void levels_encode(const struct levels *levels, const struct compress_input *input,
		   unsigned char *out)
{
	size_t block = block_of(levels, input->count);
	unsigned width = (unsigned)levels->width;
	struct codes_plan plan = { .kernel = kernels()->code_levels,
				   .rng = &input->rng,
				   .first = input->first };

	for (size_t at = 0; at < input->count; at += block) {
		size_t count = input->count - at < block ? input->count - at : block;
		float norm = levels_norm_of(levels, input->x + at, count);

		plan.rule = levels_rule(norm, levels_of(width), UINT32_C(1) << (width - 1));
		codes_put_scale(out, norm);
		codes_encode(&plan, input->x + at, count, width, out + SCALE);
		out += levels_length_of(levels, count);
		plan.first += count;
	}
}

int levels_decode_add(const struct levels *levels, const unsigned char *bytes, float scale,
		      float *y, size_t count, struct error *err)
{
	size_t block = block_of(levels, count);
	unsigned width = (unsigned)levels->width;

	for (size_t at = 0; at < count; at += block) {
		size_t some = count - at < block ? count - at : block;
		float table[1 << LEVELS_WIDTH_MOST], norm = codes_get_scale(bytes);

		if (codes_check_scale(norm, err) < 0 ||
		    codes_check_end(bytes + SCALE, some, width, err) < 0)
			return -1;
		levels_table(table, width, norm, scale);
		codes_add(bytes + SCALE, some, width, table, y + at);
		bytes += levels_length_of(levels, some);
	}
	return 0;
}

bool levels_scale(const struct levels *levels, unsigned char *bytes, size_t count, float factor)
{
	bool finite = true;

	for (size_t at = 0; at < count; at += levels->block) {
		float norm = factor * codes_get_scale(bytes);

		finite = finite && isfinite(norm);
		codes_put_scale(bytes, isfinite(norm) ? norm : 0);
		bytes += levels_length_of(levels, levels->block);
	}
	return finite;
}
