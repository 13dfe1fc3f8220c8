/* Multithreaded elementwise operations on long vectors. Chunks have a fixed size, so the thread
 * count does not change results. `y` may alias an input. */
#ifndef DSTRAIN_RUNTIME_VECTOR_H
#define DSTRAIN_RUNTIME_VECTOR_H

#include <stdbool.h>
#include <stddef.h>

struct thread_pool;

/* Kernels for y = f(x) and dx = f'(x) dy; the backward kernel takes either x or f(x). */
typedef void vector_function(float *y, const float *x, size_t count);
typedef void vector_backward(float *dx, const float *x, const float *dy, size_t count);

void vector_map(struct thread_pool *pool, vector_function *function, float *y, const float *x,
		size_t count);
void vector_map_backward(struct thread_pool *pool, vector_backward *gradient, float *dx,
			 const float *x, const float *dy, size_t count);

void vector_relu(struct thread_pool *pool, float *y, const float *x, size_t count); /* max(x, 0) */
/* dx = dy where y, the relu output, is positive, else 0 */
void vector_relu_backward(struct thread_pool *pool, float *dx, const float *y, const float *dy,
			  size_t count);
/* y = x + z, then max(0, y) if `relu` */
void vector_sum(struct thread_pool *pool, float *y, const float *x, const float *z, size_t count,
		bool relu);
void vector_copy(struct thread_pool *pool, float *y, const float *x, size_t count);
void vector_add(struct thread_pool *pool, float *y, const float *x, size_t count); /* y += x */
/* sum[j] = the sum over i of x[i][j], where x is [rows][count] */
void vector_sum_rows(struct thread_pool *pool, float *sum, const float *x, size_t rows,
		     size_t count);

#endif
