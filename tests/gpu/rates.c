/* Measures a GPU: prints floating-point operations per second of a large product, with factors of
 * TF32 and of bfloat16, and bytes per second that a copy reads and writes. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/system/clock.h"
#include "runtime/gpu/gpu_blas.h"

/* Three arrays of the GPU, and the first two as bfloat16. */
struct arrays {
	float *x[3];
	const void *rounded[GPU_FACTORS];
	size_t count;
	const struct gpu_blas *blas; /* NULL: none */
};

static void arrays_free(struct gpu *gpu, struct arrays *a)
{
	for (int i = 0; i < 3; i++)
		gpu_free(gpu, a->x[i]);
}

/* Rows and columns of a product; arrays have a power of 4 numbers. */
static size_t side_of(const struct arrays *a)
{
	return (size_t)sqrt((double)a->count);
}

/* Filled with numbers other than 0, with which some GPUs are faster. */
static int arrays_new(struct gpu *gpu, struct arrays *a, size_t count, struct error *err)
{
	float *here;

	*a = (struct arrays){ .count = count, .blas = a->blas };
	for (int i = 0; i < 3; i++)
		if (gpu_alloc(gpu, (void **)&a->x[i], count * sizeof(float), err) < 0)
			return -1;
	here = xaligned(count * sizeof(*here));
	for (size_t i = 0; i < count; i++)
		here[i] = (float)(i * 2654435761u % 1000) * 1e-3f - 0.5f;
	for (int i = 0; i < 3; i++)
		gpu_up(gpu, GPU_COMPUTE, a->x[i], here, count * sizeof(*here));
	for (int i = 0; i < GPU_FACTORS && a->blas; i++) {
		size_t n = side_of(a), step = n;

		a->rounded[i] = gpu_blas_round(gpu_blas(gpu), i, a->x[i], n, n, &step);
	}
	gpu_wait(gpu, GPU_COMPUTE);
	free(here);
	return gpu_check(gpu, err);
}

/* Starts something with the arrays; returns its number of operations, or of bytes. */
typedef double start(struct gpu *gpu, const struct arrays *a);

static double multiply(struct gpu *gpu, const struct arrays *a)
{
	size_t n = side_of(a);

	gpu_gemm(gpu, &(struct gpu_gemm){
			      .m = n, .n = n, .k = n, .a = a->x[0], .b = a->x[1], .c = a->x[2] });
	return 2 * pow((double)n, 3);
}

static double multiply_rounded(struct gpu *gpu, const struct arrays *a)
{
	const float one = 1, zero = 0;
	int n = (int)side_of(a);

	if (a->blas->cublasGemmEx(a->blas->handle, 0, 0, n, n, n, &one, a->rounded[0], FOREIGN_BF16,
				  n, a->rounded[1], FOREIGN_BF16, n, &zero, a->x[2], FOREIGN_REAL,
				  n, FOREIGN_SUMS, FOREIGN_ANY_ALGORITHM))
		gpu_fail(gpu);
	return 2 * pow((double)n, 3);
}

static double copy(struct gpu *gpu, const struct arrays *a)
{
	gpu_copy(gpu, a->x[2], a->x[0], a->count * sizeof(float));
	return 2.0 * (double)a->count * sizeof(float);
}

/* The best of some rounds. *took: seconds of a round. */
static double rate_of(struct gpu *gpu, start *run, const struct arrays *a, double *took)
{
	enum { ROUNDS = 5, RUNS = 10 };
	double best = 0;

	for (int round = 0; round < ROUNDS; round++) {
		double began = clock_now(), done = 0;

		for (int i = 0; i < RUNS; i++)
			done += run(gpu, a);
		gpu_wait(gpu, GPU_COMPUTE);
		*took = clock_now() - began;
		best = fmax(best, done / *took);
	}
	return best;
}

/* With larger and larger arrays, until a round takes long enough. Returns 0 and err on failure. */
static double measure(struct gpu *gpu, start *run, const struct gpu_blas *blas, struct error *err)
{
	const double enough = 5e-3;
	const size_t least = 1 << 16, most = 1 << 28;
	double rate = 0, took = 0;

	for (size_t count = least; count <= most && took < enough; count *= 4) {
		struct arrays a = { .blas = blas };

		if (arrays_new(gpu, &a, count, err) == 0)
			rate = rate_of(gpu, run, &a, &took);
		arrays_free(gpu, &a);
		if (*err->text || gpu_check(gpu, err) < 0)
			return 0;
	}
	return rate;
}

/* 0: this host has no cuBLAS, or the GPU no bfloat16. */
static double measure_rounded(struct gpu *gpu)
{
	struct error err = { "" };

	return gpu_precision(gpu) == GPU_TF32 ? measure(gpu, multiply_rounded, gpu_blas(gpu), &err)
					      : 0;
}

int main(void)
{
	struct error err = { "" };
	struct gpu *gpu = NULL;
	double operations = 0, bytes = 0, rounded = 0;

	if (gpu_open(&gpu, 0, GPU_TF32, &err) == 0)
		operations = measure(gpu, multiply, NULL, &err);
	if (operations > 0)
		bytes = measure(gpu, copy, NULL, &err);
	if (bytes > 0)
		rounded = measure_rounded(gpu);
	gpu_close(gpu);
	if (bytes > 0)
		printf("%g %g %g\n", operations, rounded, bytes);
	else
		fprintf(stderr, "%s\n", err.text);
	return bytes <= 0;
}
