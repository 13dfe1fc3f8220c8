/* Matrices as products of two low-rank factors. */
#include "runtime/device/low_rank.h"

#include <math.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "runtime/device/cpu.h"
#include "runtime/device/kernels.h"

/* Lengths below `shortest` count as 0; `rounding` is the relative length of a column's remainder
 * that rounding errors alone may cause. */
static const double shortest = 1e-36, rounding = 1e-5;

static double low_rank_length_of(const float *x, size_t count)
{
	return sqrt(cpu_sum_squares(x, count));
}

bool low_rank_normalise(float *column, size_t length)
{
	double size = low_rank_length_of(column, length);

	if (!(size >= shortest) || !isfinite(size))
		return false;
	cpu_scale(column, (float)(1 / size), length);
	return true;
}

/* After one pass, a column close to the span of the previous ones is not orthogonal to them. Two
 * are enough. */
static void orthonormalise_column(float *columns, size_t k, size_t length)
{
	float *column = columns + k * length;
	double left_of_it = 0;

	if (!low_rank_normalise(column, length)) {
		memset(column, 0, length * sizeof(*column));
		return;
	}
	for (int pass = 0; pass < 2 && left_of_it < 0.5; pass++) {
		for (size_t before = 0; before < k; before++)
			kernels()->orthogonalise(column, columns + before * length, length);
		left_of_it = low_rank_length_of(column, length);
	}
	cpu_scale(column, left_of_it > rounding ? (float)(1 / left_of_it) : 0, length);
}

void low_rank_orthonormalise(float *columns, size_t rank, size_t length)
{
	for (size_t k = 0; k < rank; k++)
		orthonormalise_column(columns, k, length);
}

void low_rank_scale(float *restrict x, const float *scale, int power, size_t rank, size_t length)
{
	for (size_t k = 0; k < rank; k++, x += length)
		for (size_t i = 0; i < length; i++)
			x[i] = power < 0 ? x[i] / scale[i]
					 : x[i] * scale[i] * (power > 1 ? scale[i] : 1);
}

void low_rank_add_squares(float *restrict sums, const float *x, float weight, size_t rank,
			  size_t length)
{
	for (size_t k = 0; k < rank; k++, x += length)
		for (size_t i = 0; i < length; i++)
			sums[i] += weight * x[i] * x[i];
}

void low_rank_shorten(float *x, size_t rank, size_t length)
{
	SCOPED_FREE float *squares = xcalloc(length, sizeof(*squares));

	low_rank_add_squares(squares, x, 1, rank, length);
	for (size_t k = 0; k < rank; k++)
		kernels()->shorten(x + k * length, squares, length);
}

static void expand_row(float *restrict x, const float *restrict right, float factor, size_t count)
{
	for (size_t j = 0; j < count; j++)
		x[j] = factor * right[j];
}

static void low_rank_add_row(float *restrict x, const float *restrict right, float factor,
			     size_t count)
{
	for (size_t j = 0; j < count; j++)
		x[j] += factor * right[j];
}

void low_rank_expand(float *x, const float *left, const float *right, size_t rank, size_t rows,
		     size_t columns)
{
	for (size_t i = 0; i < rows; i++) {
		float *row = x + i * columns;

		expand_row(row, right, left[i], columns);
		for (size_t k = 1; k < rank; k++)
			low_rank_add_row(row, right + k * columns, left[k * rows + i], columns);
	}
}

void low_rank_project(struct thread_pool *pool, enum low_rank_side side, float *out,
		      const float *other, const float *x, size_t rank, size_t rows, size_t columns)
{
	cpu_gemm(&(struct cpu_gemm){ .tb = side == LOW_RANK_LEFT,
				     .m = rank,
				     .n = side == LOW_RANK_LEFT ? rows : columns,
				     .k = side == LOW_RANK_LEFT ? columns : rows,
				     .a = other,
				     .b = x,
				     .c = out,
				     .pool = pool,
				     .alike = true });
}

void low_rank_subtract(float *x, const float *left, const float *right, size_t rank, size_t rows,
		       size_t columns)
{
	for (size_t i = 0; i < rows; i++)
		for (size_t k = 0; k < rank; k++)
			cpu_axpy(x + i * columns, -left[k * rows + i], right + k * columns,
				 columns);
}
