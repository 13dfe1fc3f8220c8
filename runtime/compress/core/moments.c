/* Moments of the vectors of a step. */
#include "runtime/compress/core/moments.h"

#include <math.h>

#include "runtime/compress/core/codes.h"
#include "runtime/compress/core/compress.h"
#include "runtime/device/cpu.h"

enum { COUNT, NORM2, NORM_INF, MEAN_NORM2, RANKS };

void moments_add(struct moments *moments, double scale, const float *x, size_t count)
{
	moments->count += count;
	moments->squares += scale * scale * cpu_sum_squares(x, count);
	moments->largest = fmax(moments->largest, scale * (double)codes_largest(x, count));
}

void moments_add_mean(struct moments *moments, int ranks, double scale, const float *x,
		      size_t count)
{
	moments->mean_squares += scale * scale * cpu_sum_squares(x, count);
	moments->ranks = ranks;
}

void moments_store(struct moments *moments, float *kept)
{
	if (moments->count == 0)
		return;
	kept[COUNT] = (float)moments->count;
	kept[NORM2] = (float)sqrt(moments->squares);
	kept[NORM_INF] = (float)moments->largest;
	kept[MEAN_NORM2] = (float)sqrt(moments->mean_squares);
	kept[RANKS] = (float)moments->ranks;
	*moments = (struct moments){ 0 };
}

void moments_load(const float *kept, struct compress_step *step)
{
	step->count = (size_t)kept[COUNT];
	step->norm2 = (double)kept[NORM2];
	step->norm_inf = (double)kept[NORM_INF];
	step->mean_norm2 = (double)kept[MEAN_NORM2];
	step->ranks = (double)kept[RANKS];
}
