/* Inner products and distances of float vectors. */
#include "runtime/sync/core/norms.h"

#include <math.h>

#include "runtime/device/cpu.h"

double norms_dot(const float *a, const float *b, size_t count)
{
	double sum = 0;

	for (size_t i = 0; i < count; i++)
		sum += (double)a[i] * b[i];
	return sum;
}

double norms_squared_distance(const float *a, const float *b, size_t count)
{
	double sum = 0;

	for (size_t i = 0; i < count; i++)
		sum += ((double)a[i] - b[i]) * ((double)a[i] - b[i]);
	return sum;
}

double norms_ratio(const float *a, const float *b, size_t count)
{
	return sqrt(cpu_sum_squares(a, count) / cpu_sum_squares(b, count));
}
