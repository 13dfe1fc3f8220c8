/*
 * Matrix products of training, by dstrain's kernels and by OpenBLAS: GFLOP/s of the fastest of many
 * calls, and the share of what the processor could do if it only multiplied and added. The matrices
 * stay in the second or third cache. A single thread is measured by its own processor time, which
 * neighbours disturb less. usage: gemm [--one-thread]
 *
 * With DSTRAIN_OPENBLAS=yes also by OpenBLAS in the parts in which dstrain calls it. Variables
 * stand for other processors: DSTRAIN_ISA=plain OPENBLAS_CORETYPE=Sandybridge, or Nehalem.
 */
#include <cblas.h>
#include <math.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "lib/base/memory.h"
#include "lib/system/clock.h"
#include "runtime/device/cpu.h"
#include "runtime/device/openblas.h"
#include "runtime/device/thread_pool.h"

enum { FORWARD, WEIGHTS, INPUTS, PASSES };
enum { ROUNDS = 4 };

static const char *const passes[PASSES] = { "forward", "dW", "dx" };

/* Layers of a batch: samples, outputs, inputs. */
static const size_t layers[][3] = {
	{ 128, 512, 784 }, { 128, 10, 256 }, { 1024, 1536, 384 },
	{ 1, 512, 784 },   { 128, 1, 784 },  { 2048, 2048, 2048 },
};

#ifdef __x86_64__
/* Twelve sums that do not wait for each other. */
#define PEAK(name, isa, floats)                                                          \
	__attribute__((target(isa), noinline)) static double name(void)                  \
	{                                                                                \
		enum { SUMS = 12, TIMES = 20000 };                                       \
		typedef float wide __attribute__((vector_size(4 * (floats))));           \
		wide sum[SUMS] = { { 0 } }, factor = { 0.5f }, addend = { 1 };           \
		double began = clock_now();                                              \
                                                                                         \
		for (int j = 0; j < SUMS; j++) /* equal sums would be merged */          \
			sum[j] += (float)j;                                              \
		for (int i = 0; i < TIMES; i++)                                          \
			_Pragma("GCC unroll 12") for (int j = 0; j < SUMS; j++) sum[j] = \
				sum[j] * factor + addend;                                \
		for (int j = 0; j < SUMS; j++)                                           \
			__asm__ volatile("" ::"x"(sum[j]));                              \
		return 2.0 * TIMES * SUMS * (floats) / (clock_now() - began);            \
	}
PEAK(peak_avx512, "avx512f", 16)
PEAK(peak_avx2, "avx2,fma", 8)

static double peak_once(void)
{
	return __builtin_cpu_supports("avx512f") ? peak_avx512() : peak_avx2();
}

static double peak(void)
{
	double best = 0;

	for (int i = 0; i < 1000; i++) {
		double rate = peak_once();

		best = rate > best ? rate : best;
	}
	return best;
}

/* OpenBLAS may return with the upper halves of the registers in use, which makes SSE code several
 * times slower on recent CPUs. */
static void leave_avx(void)
{
	if (__builtin_cpu_supports("avx"))
		__asm__ volatile("vzeroupper");
}
#else
static void leave_avx(void)
{
}

static double peak(void)
{
	return 0;
}
#endif

static void by_openblas(const struct cpu_gemm *g)
{
	cblas_sgemm(CblasRowMajor, g->ta ? CblasTrans : CblasNoTrans,
		    g->tb ? CblasTrans : CblasNoTrans, (int)g->m, (int)g->n, (int)g->k, 1, g->a,
		    (int)(g->ta ? g->m : g->k), g->b, (int)(g->tb ? g->k : g->n), g->beta, g->c,
		    (int)g->n);
}

static double seconds_used(const struct thread_pool *pool)
{
	struct timespec now;

	if (thread_pool_threads(pool) > 1)
		return clock_now();
	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
	return (double)now.tv_sec + 1e-9 * (double)now.tv_nsec;
}

enum { OURS, OPENBLAS, IN_PARTS, WAYS };

/* Seconds of the fastest call. Threads of the one before, which look for more, sleep first. */
static double fastest(int way, const struct cpu_gemm *gemm, double seconds)
{
	size_t threads = thread_pool_threads(gemm->pool);
	double best = 0, until;

	openblas_set_num_threads(way == OPENBLAS ? (int)threads : 1);
	if (threads > 1)
		clock_sleep(0.1);
	until = clock_now() + seconds;
	while (clock_now() < until || best == 0) {
		double began = seconds_used(gemm->pool), took;

		if (way == OPENBLAS)
			by_openblas(gemm);
		else
			cpu_gemm(gemm);
		took = seconds_used(gemm->pool) - began;
		leave_avx();
		best = best == 0 || took < best ? took : best;
	}
	return best;
}

static float *some_floats(size_t count)
{
	float *x = xaligned(count * sizeof(*x));

	for (size_t i = 0; i < count; i++)
		x[i] = (float)(i % 17) - 8;
	return x;
}

static void measure(const size_t *layer, int pass, struct thread_pool *pool)
{
	size_t batch = layer[0], outputs = layer[1], inputs = layer[2];
	struct cpu_gemm gemm = {
		.ta = pass == WEIGHTS,
		.tb = pass == FORWARD,
		.m = pass == WEIGHTS ? outputs : batch,
		.n = pass == FORWARD ? outputs : inputs,
		.k = pass == FORWARD   ? inputs
		     : pass == WEIGHTS ? batch
				       : outputs,
		.pool = pool,
	};
	float *a = some_floats(gemm.m * gemm.k), *b = some_floats(gemm.n * gemm.k);
	float *c = some_floats(gemm.m * gemm.n);
	double took[WAYS] = { 0 }, most = 0;
	double work = 2e-9 * (double)gemm.m * (double)gemm.n * (double)gemm.k;

	gemm.a = a;
	gemm.b = b;
	gemm.c = c;
	for (int i = 0; i < ROUNDS * WAYS; i++) {
		int way = i % WAYS;
		double best;

		if (way == IN_PARTS && !openblas_takes(gemm.m, gemm.n, gemm.k))
			continue;
		gemm.alike = way == OURS;
		best = fastest(way, &gemm, 0.05);
		if (way == OURS && !getenv("DSTRAIN_ISA")) /* the clock rate varies */
			most = fmax(most, peak());
		took[way] = i < WAYS || best < took[way] ? best : took[way];
	}
	printf("| %zu x %zu x %zu | %s | %zu | %.1f | %.1f | %.2f |", gemm.m, gemm.n, gemm.k,
	       passes[pass], thread_pool_threads(pool), work / took[OURS], work / took[OPENBLAS],
	       took[OPENBLAS] / took[OURS]);
	if (took[IN_PARTS] > 0)
		printf(" %.1f |", work / took[IN_PARTS]);
	else
		printf(" - |");
	if (most > 0)
		printf(" %.0f %% |\n",
		       1e11 * work / took[OURS] / (most * (double)thread_pool_threads(pool)));
	else
		printf(" - |\n");
	fflush(stdout);
	free(a);
	free(b);
	free(c);
}

int main(int argc, char **argv)
{
	size_t most_threads = argc > 1 && strcmp(argv[1], "--one-thread") == 0 ? 1 : 2;

	openblas_takes(2048, 2048, 2048); /* loads it, which resets its threads */
	printf("GFLOP/s with dstrain's %s kernel and OpenBLAS's %s:\n\n", cpu_kernel(),
	       openblas_get_corename());
	printf("| m x n x k | pass | threads | dstrain | OpenBLAS | speedup | OpenBLAS, tiled "
	       "| share of peak |\n|---|---|---|---|---|---|---|---|\n");
	for (size_t threads = 1; threads <= most_threads; threads++) {
		struct thread_pool *pool = thread_pool_new(threads);

		for (size_t i = 0; i < ARRAY_SIZE(layers); i++)
			for (int pass = 0; pass < PASSES; pass++)
				measure(layers[i], pass, pool);
		thread_pool_free(pool);
	}
	return 0;
}
