/* Products by the OpenBLAS of this machine, and by libraries that must not be used. */
/* tags: unsanitized */
#include "tests/support/unit.h"

#include <math.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/device/cpu.h"
#include "runtime/device/openblas.h"
#include "runtime/device/rng.h"
#include "runtime/device/thread_pool.h"
#include "tests/support/scratch.h"

struct product {
	struct cpu_gemm gemm;
	float *a, *b, *c, *bias;
	size_t bytes; /* of c */
};

static float *random_floats(size_t count, uint64_t which)
{
	struct rng rng = rng_make(1, RNG_DATA, which, 0);
	float *x = xaligned(count * sizeof(*x));

	for (size_t i = 0; i < count; i++)
		x[i] = (float)(2 * rng_uniform(&rng, i) - 1);
	return x;
}

static struct product product_new(const size_t *size, unsigned layout)
{
	size_t m = size[0], n = size[1], k = size[2], gap = layout & 4 ? 5 : 0;
	struct product p = { .a = random_floats((m + gap) * (k + gap), 0),
			     .b = random_floats((n + gap) * (k + gap), 1),
			     .c = random_floats(m * (n + gap), 2),
			     .bias = random_floats(n, 3),
			     .bytes = m * (n + gap) * sizeof(float) };

	p.gemm = (struct cpu_gemm){ .ta = layout & 1,
				    .tb = layout & 2,
				    .m = m,
				    .n = n,
				    .k = k,
				    .lda = (layout & 1 ? m : k) + gap,
				    .ldb = (layout & 2 ? k : n) + gap,
				    .ldc = n + gap,
				    .a = p.a,
				    .b = p.b,
				    .c = p.c,
				    .beta = layout & 8 ? 0.5f : 0,
				    .bias = layout & 4 ? p.bias : NULL,
				    .relu = layout & 4 };
	return p;
}

static void product_free(struct product *p)
{
	free(p->a);
	free(p->b);
	free(p->c);
	free(p->bias);
}

/* Computes into a copy of c. */
static float *product_run(const struct product *p, struct thread_pool *pool, bool alike)
{
	struct cpu_gemm gemm = p->gemm;
	float *c = xmalloc(p->bytes);

	memcpy(c, p->c, p->bytes);
	gemm.c = c;
	gemm.pool = pool;
	gemm.alike = alike;
	cpu_gemm(&gemm);
	return c;
}

/* Layers of models, and shapes whose parts have tails. */
static const size_t sizes[][3] = { { 128, 512, 784 }, { 512, 784, 128 }, { 65, 129, 200 },
				   { 97, 130, 515 },  { 1000, 17, 65 },	 { 16, 2000, 40 },
				   { 300, 301, 302 }, { 577, 641, 33 } };
enum { LAYOUTS = 16 };

static void products_differ_from_ours_by_rounding_alone(void **state)
{
	(void)state;
	for (size_t i = 0; i < LAYOUTS * ARRAY_SIZE(sizes); i += SPACING) {
		const size_t *size = sizes[i / LAYOUTS];
		struct product p = product_new(size, i % LAYOUTS);
		float *ours = product_run(&p, NULL, true), *theirs = product_run(&p, NULL, false);

		assert_true(openblas_takes(size[0], size[1], size[2]));
		for (size_t j = 0; j < p.bytes / sizeof(float); j++)
			assert_true(fabsf(ours[j] - theirs[j]) <= 1e-6f + (float)size[2] * 1.2e-7f);
		free(ours);
		free(theirs);
		product_free(&p);
	}
}

static void threads_change_no_bit(void **state)
{
	(void)state;
	for (size_t i = 0; i < LAYOUTS * ARRAY_SIZE(sizes); i += SPACING) {
		struct product p = product_new(sizes[i / LAYOUTS], i % LAYOUTS);
		float *one = product_run(&p, NULL, false);

		for (size_t threads = 2; threads <= 7; threads++) {
			struct thread_pool *pool = thread_pool_new(threads);
			float *many = product_run(&p, pool, false);

			assert_memory_equal(one, many, p.bytes);
			free(many);
			thread_pool_free(pool);
		}
		free(one);
		product_free(&p);
	}
}

struct caller {
	pthread_t thread;
	const struct product *product;
	const float *expected;
	bool same;
};

static void *call_often(void *arg)
{
	struct caller *caller = arg;
	struct thread_pool *pool = thread_pool_new(2);

	caller->same = true;
	for (int i = 0; i < 20; i++) {
		float *c = product_run(caller->product, pool, false);

		caller->same =
			caller->same && memcmp(c, caller->expected, caller->product->bytes) == 0;
		free(c);
	}
	thread_pool_free(pool);
	return NULL;
}

/* More than a library has memory for at a time. */
static void ranks_of_one_process_multiply_at_once(void **state)
{
	enum { CALLERS = 40 };
	struct caller callers[CALLERS];
	struct product p[ARRAY_SIZE(sizes)];
	float *expected[ARRAY_SIZE(sizes)] = { NULL };

	(void)state;
	for (size_t i = 0; i < ARRAY_SIZE(sizes); i++) {
		p[i] = product_new(sizes[i], (unsigned)i);
		expected[i] = product_run(&p[i], NULL, false);
	}
	for (size_t i = 0; i < CALLERS; i++) {
		callers[i].product = &p[i % ARRAY_SIZE(sizes)];
		callers[i].expected = expected[i % ARRAY_SIZE(sizes)];
		assert_int_equal(pthread_create(&callers[i].thread, NULL, call_often, &callers[i]),
				 0);
	}
	for (size_t i = 0; i < CALLERS; i++) {
		pthread_join(callers[i].thread, NULL);
		assert_true(callers[i].same);
	}
	for (size_t i = 0; i < ARRAY_SIZE(sizes); i++) {
		free(expected[i]);
		product_free(&p[i]);
	}
}

static void small_products_are_ours(void **state)
{
	(void)state;
	assert_false(openblas_takes(1, 4096, 4096));
	assert_false(openblas_takes(4096, 4096, 8));
	assert_false(openblas_takes(64, 64, 64));
}

/* A correct library, unless a macro breaks it. */
static const char source[] =
	"char *openblas_get_config(void) { static char text[] = CONFIG; return text; }\n"
	"int openblas_get_parallel(void) { return PARALLEL; }\n"
	"#ifndef LACKS\n"
	"void openblas_set_num_threads(int n) { (void)n; }\n"
	"#endif\n"
	"void cblas_sgemm(int order, int ta, int tb, int m, int n, int k, float alpha,\n"
	"	const float *a, int lda, const float *b, int ldb, float beta, float *c, int ldc)\n"
	"{\n"
	"	for (int i = 0; i < m; i++)\n"
	"		for (int j = 0; j < n; j++) {\n"
	"			float sum = 0, old = c[i * ldc + j];\n"
	"			for (int l = 0; l < k; l++)\n"
	"				sum += a[ta == 112 ? l * lda + i : i * lda + l] *\n"
	"				       b[tb == 112 ? j * ldb + l : l * ldb + j];\n"
	"			c[i * ldc + j] = BROKEN alpha * sum + (beta == 0 ? 0 : beta * "
	"old);\n"
	"		}\n"
	"}\n";

static void load(const char *name, const char *config, const char *flags, const char *expected)
{
	char *command = xasprintf("${CC:-cc} -w -O1 -shared -fPIC -DCONFIG='\"%s\"' %s -o %s.so "
				  "fake.c",
				  config, flags, name);
	char *path = xasprintf("%s/%s.so", scratch, name);
	struct openblas library;
	struct error err = { .text = "" };

	write_text("fake.c", source);
	assert_int_equal(system(command), 0);
	assert_int_equal(openblas_load(&library, path, &err), expected ? -1 : 0);
	if (expected)
		assert_non_null(strstr(err.text, expected));
	free(command);
	free(path);
}

static void only_a_library_without_faults_is_used(void **state)
{
	static const char now[] = "OpenBLAS 0.3.21 DYNAMIC_ARCH MAX_THREADS=64";
	static const char wrong[] = "wrong results";

	(void)state;
	load("right", now, "-DPARALLEL=1 -DBROKEN=", NULL);
	load("tail", now, "-DPARALLEL=1 -DBROKEN='j == 49 ? 0 :'", wrong);
	load("nan", now, "-DPARALLEL=1 -DBROKEN='beta * old +'", wrong);
	load("long", now, "-DPARALLEL=1 -DBROKEN='k > 512 ? 0 :'", wrong);
	load("turned", now, "-DPARALLEL=1 -DBROKEN='ta == 112 && tb == 112 ? 1 :'", wrong);
	load("old", "OpenBLAS 0.3.3 DYNAMIC_ARCH",
	     "-DPARALLEL=1 -DBROKEN=", "older than OpenBLAS 0.3.12");
	load("older", "NO_AFFINITY", "-DPARALLEL=1 -DBROKEN=", "older than OpenBLAS 0.3.12");
	load("wide", "OpenBLAS 0.3.21 USE64BITINT", "-DPARALLEL=1 -DBROKEN=", "64-bit integers");
	load("serial", now, "-DPARALLEL=0 -DBROKEN=", "not thread-safe");
	load("openmp", now, "-DPARALLEL=2 -DBROKEN=", "not thread-safe");
	load("lacks", now, "-DPARALLEL=1 -DLACKS -DBROKEN=", "openblas_set_num_threads");
}

static void a_file_that_is_no_library_is_not_used(void **state)
{
	char *path = xasprintf("%s/none.so", scratch);
	struct openblas library;
	struct error err;

	(void)state;
	write_text("none.so", "text");
	assert_int_equal(openblas_load(&library, path, &err), -1);
	assert_non_null(strstr(err.text, "none.so"));
	free(path);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(products_differ_from_ours_by_rounding_alone),
		cmocka_unit_test(threads_change_no_bit),
		cmocka_unit_test(ranks_of_one_process_multiply_at_once),
		cmocka_unit_test(small_products_are_ours),
		cmocka_unit_test(only_a_library_without_faults_is_used),
		cmocka_unit_test(a_file_that_is_no_library_is_not_used),
	};

	(void)argc;
	if (!getenv("DSTRAIN_OPENBLAS")) { /* read before main */
		setenv("DSTRAIN_OPENBLAS", "yes", 1);
		execv("/proc/self/exe", argv);
		return 1;
	}
	return cmocka_run_group_tests(tests, scratch_make, scratch_remove);
}
