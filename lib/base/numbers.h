/* Sorting and median of doubles. */
#ifndef DSTRAIN_LIB_BASE_NUMBERS_H
#define DSTRAIN_LIB_BASE_NUMBERS_H

#include <stddef.h>

/* Compares doubles for qsort and bsearch, ascending. NaN is not allowed. */
int numbers_compare(const void *a, const void *b);
void numbers_sort(double *x, size_t count);
/* Sorts x and returns its median, or NAN if it is empty. */
double numbers_median(double *x, size_t count);

static inline size_t numbers_min(size_t a, size_t b)
{
	return a < b ? a : b;
}

#endif
