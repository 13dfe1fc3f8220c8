/*
 * Matrix products by OpenBLAS's kernel for ARM, which the build links from the library's archive:
 * that alone takes 10 KB, needs no threads, and runs on hosts without libraries. Blocks of both
 * matrices are packed by its own functions, as its driver does (driver/level3/level3.c).
 */
#include "runtime/device/openblas.h"

#include <string.h>

/* Steps of k, rows and columns of C that a block has at most: both packed blocks stay in the L2
 * cache. */
enum { STEPS = 512, ROWS = 128, COLUMNS = 128 };
enum { AS_STORED = 111 };

/* Column-major. NULL if the static library was not found, and on other CPUs. */
typedef int pack_function(long steps, long width, const float *from, long step, float *to);
extern __attribute__((weak)) pack_function sgemm_itcopy_ARMV8, sgemm_incopy_ARMV8,
	sgemm_otcopy_ARMV8, sgemm_oncopy_ARMV8;
extern __attribute__((weak)) int sgemm_kernel_ARMV8(long m, long n, long k, float alpha,
						    const float *a, const float *b, float *c,
						    long ldc);

static void scale(float *c, size_t rows, size_t columns, size_t ldc, float beta)
{
	for (size_t i = 0; i < rows && beta == 0; i++)
		memset(c + i * ldc, 0, columns * sizeof(*c));
	for (size_t i = 0; i < rows && beta != 0 && beta != 1; i++)
		for (size_t j = 0; j < columns; j++)
			c[i * ldc + j] *= beta;
}

/* Like a row-major cblas_sgemm. In column-major order C is transposed, so A and B are swapped. */
static void multiply_linked(int order, int ta, int tb, int m, int n, int k, float alpha,
			    const float *a, int lda, const float *b, int ldb, float beta, float *c,
			    int ldc)
{
	_Alignas(64) float left[STEPS * COLUMNS], right[STEPS * ROWS];
	bool a_stored = ta == AS_STORED, b_stored = tb == AS_STORED;

	(void)order;
	scale(c, (size_t)m, (size_t)n, (size_t)ldc, beta);
	for (long p = 0, steps; p < k; p += steps) {
		steps = k - p < STEPS ? k - p : STEPS;
		for (long y = 0, rows; y < m; y += rows) {
			rows = m - y < ROWS ? m - y : ROWS;
			if (a_stored)
				sgemm_oncopy_ARMV8(steps, rows, a + y * lda + p, lda, right);
			else
				sgemm_otcopy_ARMV8(steps, rows, a + p * lda + y, lda, right);
			for (long x = 0, columns; x < n; x += columns) {
				columns = n - x < COLUMNS ? n - x : COLUMNS;
				if (b_stored)
					sgemm_itcopy_ARMV8(steps, columns, b + p * ldb + x, ldb,
							   left);
				else
					sgemm_incopy_ARMV8(steps, columns, b + x * ldb + p, ldb,
							   left);
				sgemm_kernel_ARMV8(columns, rows, steps, alpha, left, right,
						   c + y * ldc + x, ldc);
			}
		}
	}
}

bool openblas_linked(struct openblas *out)
{
	if (!sgemm_kernel_ARMV8 || !sgemm_itcopy_ARMV8 || !sgemm_incopy_ARMV8 ||
	    !sgemm_otcopy_ARMV8 || !sgemm_oncopy_ARMV8)
		return false;
	*out = (struct openblas){ .cblas_sgemm = multiply_linked };
	return true;
}
