/* Detects numbers such as -9999 that stand for missing values. */
#include "runtime/data/table/missing.h"

#include <math.h>

#include "lib/base/memory.h"

const struct missing_range missing_range_empty = { INFINITY, INFINITY, -INFINITY, -INFINITY };

void missing_range_merge(struct missing_range *range, const struct missing_range *more)
{
	const double values[] = { more->lowest, more->low, more->high, more->highest };

	for (size_t i = 0; i < ARRAY_SIZE(values); i++)
		if (isfinite(values[i]))
			missing_range_add(range, values[i]);
}

/* True for 99, 999.9, 9999 and so on, with either sign. */
static bool is_nines(double value)
{
	for (double limit = 100; limit < 1e10; limit *= 10)
		for (double step = 1; step > 0.005; step /= 10)
			if (fabs(fabs(value) - (limit - step)) < 1e-4)
				return true;
	return false;
}

double missing_range_sentinel(const struct missing_range *range, bool suspect)
{
	if (range->low > range->high)
		return 0;
	if (range->lowest < 0 && (suspect || is_nines(range->lowest)) &&
	    (range->low >= 0 || range->low - range->lowest > range->highest - range->low))
		return range->lowest;
	if (range->highest >= 999 && is_nines(range->highest) &&
	    range->highest - range->high > range->high - range->lowest)
		return range->highest;
	return 0;
}
