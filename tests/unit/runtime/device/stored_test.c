/* Products with stored matrices, in sizes that span several blocks, panels and threads. */
#include "tests/support/unit.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/slice.h"
#include "runtime/device/cpu.h"
#include "runtime/device/kernels.h"
#include "runtime/device/stored.h"
#include "runtime/device/thread_pool.h"
#include "tests/support/part.h"

/* Fills the matrix with small multiples of 1/4, and `values` with the same as floats. */
static void fill_matrix(const struct stored *matrix, unsigned char *bytes, float *scales,
			float *values)
{
	size_t groups = slice_pieces(matrix->columns, STORED_GROUP);

	for (size_t i = 0; i < matrix->rows * matrix->columns; i++) {
		size_t group = i / matrix->columns * groups + i % matrix->columns / STORED_GROUP;
		int code = (int)(i * 2654435761u >> 13 & 15) - 8;

		scales[group] = (float)(1 + group % 5) / 4;
		values[i] = scales[group] * (float)code;
		if (matrix->type == STORED_INT8)
			bytes[i] = (unsigned char)code;
		else if (matrix->type == STORED_BF16)
			kernels()->bfloat_pack(bytes + 2 * i, &values[i], 1);
		else if (matrix->type == STORED_F16)
			kernels()->half_pack(bytes + 2 * i, &values[i], 1);
		else
			memcpy(bytes + 4 * i, &values[i], 4);
	}
}

/* All sums are exact, so that their order does not matter. */
static void compare(struct cpu_gemm gemm, enum stored_type type)
{
	size_t m = gemm.m, n = gemm.n, k = gemm.k;
	unsigned char *bytes = xmalloc(1 + 4 * n * k);
	float *scales = xcalloc(n * k, 4), *values = xcalloc(n * k, 4), *a = xcalloc(m * k, 4);
	float *expected = xcalloc(m * n, 4), *c = xcalloc(m * n, 4);
	struct stored matrix = { .type = type,
				 .rows = gemm.tb ? n : k,
				 .columns = gemm.tb ? k : n,
				 .bytes = bytes + 1,
				 .scales = scales };

	fill_matrix(&matrix, bytes + 1, scales, values);
	for (size_t i = 0; i < m * k; i++)
		a[i] = (float)(i * i % 11) - 5;
	gemm.a = a;
	gemm.b = values;
	gemm.c = expected;
	cpu_gemm(&gemm);
	gemm.b = NULL;
	gemm.stored = &matrix;
	gemm.c = c;
	cpu_gemm(&gemm);
	for (size_t i = 0; i < m * n; i++)
		assert_true(c[i] == expected[i]);
	free(bytes);
	free(scales);
	free(values);
	free(a);
	free(expected);
	free(c);
}

static void stored_matrices_multiply_like_floats(void **state)
{
	static const size_t sizes[][3] = { { 1, 1, 1 },	   { 3, 70, 1 },     { 3, 1, 70 },
					   { 1, 45, 530 }, { 17, 1100, 37 }, { 15, 301, 1030 } };
	struct thread_pool *pool = thread_pool_new(3);

	(void)state;
	for (const struct kernels *const *set = kernels_all(); *set; set++) {
		kernels_choose(*set);
		for (size_t i = 0; i < ARRAY_SIZE(sizes); i++)
			for (unsigned way = 0; way < 16; way++)
				compare((struct cpu_gemm){ .m = sizes[i][0],
							   .n = sizes[i][1],
							   .k = sizes[i][2],
							   .tb = way & 1,
							   .pool = way & 2 ? pool : NULL },
					(enum stored_type)(way / 4));
	}
	kernels_choose(NULL);
	thread_pool_free(pool);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(stored_matrices_multiply_like_floats),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
