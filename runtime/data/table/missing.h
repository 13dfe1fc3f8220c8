/* Detects numbers such as -9999 that stand for missing values. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_MISSING_H
#define DSTRAIN_RUNTIME_DATA_TABLE_MISSING_H

#include <stdbool.h>

/* The two lowest and the two highest distinct numbers of a column; infinite if there are none. */
struct missing_range {
	double lowest, low, high, highest;
};

extern const struct missing_range missing_range_empty;

/* Ignores NAN. */
static inline void missing_range_add(struct missing_range *range, double x)
{
	if (x < range->low && x != range->lowest) {
		range->low = x < range->lowest ? range->lowest : x;
		range->lowest = x < range->lowest ? x : range->lowest;
	}
	if (x > range->high && x != range->highest) {
		range->high = x > range->highest ? range->highest : x;
		range->highest = x > range->highest ? x : range->highest;
	}
}

void missing_range_merge(struct missing_range *range, const struct missing_range *more);
/* Returns a number such as -9999 that lies far outside at least two others, or is the only negative
 * one; 0: none. `suspect`: the lowest number qualifies even if it does not consist of nines. */
double missing_range_sentinel(const struct missing_range *range, bool suspect);

#endif
