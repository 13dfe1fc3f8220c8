/* Products of a GPU, compared with their definition: our own kernel, and factors of bfloat16. */
#include "tests/support/unit.h"

#include <math.h>

#include "runtime/gpu/gpu_blas.h"
#include "tests/support/gpu.h"

enum { MOST = 70, GAP = 5, ROOM = MOST * (MOST + GAP), LONG = GPU_LEAST_SPLIT + 3 };

static struct gpu *with_blas, *without_blas; /* bfloat16 factors; our own kernel */

/* To 8 bits, the first of which is implied: the nearest, or the even one of two. */
static double rounded(double x)
{
	int exponent;
	double fraction = frexp(x, &exponent);

	return ldexp(nearbyint(ldexp(fraction, 8)), exponent - 8);
}

static double factor(const struct gpu *gpu, float x)
{
	return gpu == with_blas ? rounded((double)x) : (double)x;
}

static float *numbers(float *x, size_t seed)
{
	for (size_t i = 0; i < ROOM; i++)
		x[i] = (float)((i * 7919 + seed) % 2003) / 1000 - 1;
	x[1] = 1 + 0x1p-8f;	/* halfway, to the even 1 */
	x[2] = 1 + 3 * 0x1p-8f; /* halfway, to the even 1 + 2^-6 */
	return x;
}

/* Rows are GAP floats further apart than they are long. */
static void compare(struct gpu *gpu, size_t m, size_t n, size_t k, int transposed)
{
	static float a[ROOM], b[ROOM], c[ROOM], got[ROOM];
	struct gpu_gemm g = { .ta = transposed & 1,
			      .tb = transposed & 2,
			      .relu = transposed == 3,
			      .m = m,
			      .n = n,
			      .k = k,
			      .lda = (transposed & 1 ? m : k) + GAP,
			      .ldb = (transposed & 2 ? k : n) + GAP,
			      .ldc = n + GAP,
			      .beta = 0.5f };
	float *a_there = gpu_copied(gpu, numbers(a, 1), sizeof(a));
	float *b_there = gpu_copied(gpu, numbers(b, 2), sizeof(b));

	g.a = a_there;
	g.b = g.bias = b_there;
	g.c = gpu_copied(gpu, numbers(c, 3), sizeof(c));
	gpu_gemm(gpu, &g);
	gpu_fetched(gpu, got, g.c, sizeof(got));
	for (size_t i = 0; i < m; i++)
		for (size_t j = 0; j < n; j++) {
			double sum = (double)b[j] + 0.5 * (double)c[i * g.ldc + j];

			for (size_t l = 0; l < k; l++)
				sum += factor(gpu, a[g.ta ? l * g.lda + i : i * g.lda + l]) *
				       factor(gpu, b[g.tb ? j * g.ldb + l : l * g.ldb + j]);
			if (g.relu && sum < 0)
				sum = 0;
			assert_true(fabs((double)got[i * g.ldc + j] - sum) <=
				    (k > MOST ? 1e-4 : 2e-5));
		}
	gpu_free(gpu, a_there);
	gpu_free(gpu, b_there);
	gpu_free(gpu, g.c);
}

static void compare_shapes(struct gpu *gpu)
{
	struct error err = { "" };

	for (int transposed = 0; transposed < 4; transposed++) {
		compare(gpu, 5, 7, 3, transposed);
		compare(gpu, MOST, MOST - 1, MOST - 7, transposed);
		compare(gpu, 1, 1, 1, transposed);
		/* aligned rows, so that a long dimension is split */
		compare(gpu, LONG, 3, 11, transposed);
		compare(gpu, 3, LONG, 11, transposed);
		compare(gpu, 11, 3, LONG, transposed);
	}
	assert_int_equal(gpu_check(gpu, &err), 0);
}

static void products_are_those_of_their_definition(void **state)
{
	(void)state;
	compare_shapes(without_blas);
	compare_shapes(with_blas);
}

static void orders_of_threads_and_streams_do_not_matter(void **state)
{
	gpu_reorder(products_are_those_of_their_definition, state);
}

static void matrices_that_span_too_many_elements_are_divided(void **state)
{
	size_t usual = gpu_blas(with_blas)->most_span;

	(void)state;
	gpu_blas(with_blas)->most_span = ROOM / 5;
	compare_shapes(with_blas);
	gpu_blas(with_blas)->most_span = usual;
}

static void a_factor_that_is_no_number_stays_none(void **state)
{
	struct gpu *gpu = with_blas;
	float nan = NAN, one = 1, result = 0;
	float *a = gpu_copied(gpu, &nan, sizeof(nan)), *b = gpu_copied(gpu, &one, sizeof(one));
	float *c = gpu_copied(gpu, NULL, sizeof(result));

	(void)state;
	gpu_gemm(gpu, &(struct gpu_gemm){ .m = 1, .n = 1, .k = 1, .a = a, .b = b, .c = c });
	gpu_fetched(gpu, &result, c, sizeof(result));
	assert_true(isnan(result));
	gpu_free(gpu, a);
	gpu_free(gpu, b);
	gpu_free(gpu, c);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(products_are_those_of_their_definition),
		cmocka_unit_test(orders_of_threads_and_streams_do_not_matter),
		cmocka_unit_test(matrices_that_span_too_many_elements_are_divided),
		cmocka_unit_test(a_factor_that_is_no_number_stays_none),
	};
	struct error err = { "" };

	(void)argc;
	gpu_play(argv, "gpu");
	if (gpu_open(&with_blas, 0, GPU_BF16, &err) < 0 ||
	    gpu_open_builtin(&without_blas, 0, GPU_FLOAT32, &err) < 0)
		fail_msg("%s", err.text);
	return cmocka_run_group_tests(tests, NULL, NULL);
}
