/*
 * Low-rank matrix factorisation. A factor is stored column by column, [rank][length], and a matrix
 * row by row. Unless noted otherwise, results are bit-identical on every CPU.
 */
#ifndef DSTRAIN_RUNTIME_LOW_RANK_H
#define DSTRAIN_RUNTIME_LOW_RANK_H

#include <stdbool.h>
#include <stddef.h>

struct thread_pool;

/* Orthonormalises the columns by modified Gram-Schmidt. A column that is
 * numerically in the span of the previous columns becomes 0. */
void low_rank_orthonormalise(float *columns, size_t rank, size_t length);

/* Normalises a column to unit length. Returns false and leaves it unchanged if its norm is too
 * small or not finite. */
bool low_rank_normalise(float *column, size_t length);

/* Multiplies row i of a factor by scale[i] to the power -1, 1 or 2. */
void low_rank_scale(float *x, const float *scale, int power, size_t rank, size_t length);
/* Adds `weight` times the squared norm of each row to sums[length]. */
void low_rank_add_squares(float *sums, const float *x, float weight, size_t rank, size_t length);
/*
 * Rounds each row to multiples of a power of two, about 2^-11 times its norm, with at most eight
 * significant bits. All partial sums in a product of two such factors fit in a float32, so it is
 * exact: in any order, with or without fused multiplication, and from TF32 or bfloat16 operands.
 */
void low_rank_shorten(float *x, size_t rank, size_t length);

/* x[rows][columns] = sum over k of left[k][i] right[k][j]. */
void low_rank_expand(float *x, const float *left, const float *right, size_t rank, size_t rows,
		     size_t columns);

/* Computes one factor of x[rows][columns] from the other: left[rank][rows] = right x^T, or
 * right[rank][columns] = left x. Rounding differs between CPUs. `pool` may be NULL. */
enum low_rank_side { LOW_RANK_LEFT, LOW_RANK_RIGHT };
void low_rank_project(struct thread_pool *pool, enum low_rank_side side, float *out,
		      const float *other, const float *x, size_t rank, size_t rows, size_t columns);
/* Subtracts the result of low_rank_expand from x. Rounding differs between CPUs. */
void low_rank_subtract(float *x, const float *left, const float *right, size_t rank, size_t rows,
		       size_t columns);

#endif
