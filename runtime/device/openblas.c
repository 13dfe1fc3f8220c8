#define _GNU_SOURCE /* sched_setaffinity */
#include "runtime/device/openblas.h"

#include <dlfcn.h>
#include <limits.h>
#include <math.h>
#include <pthread.h>
#include <sched.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/library.h"
#include "lib/system/log.h"
#include "runtime/device/gemm_part.h"
#include "runtime/device/kernels.h"

/* Dimensions below which our kernels are as fast, and multiplications below which a run hardly
 * regains the time for loading the library. */
enum { SHORTEST = 16, SMALLEST = 1 << 20 };
/* On ARM, by instructions: nothing is to be loaded, and a few steps of k are enough. */
enum { FEWEST_STEPS = 8, SMALLEST_LINKED = 1 << 15 };
/* Every build has memory for 50 calls at a time; some end the program if there are more. */
enum { MOST_CALLS = 32 };
/* Older releases with kernels for several CPUs crash or return wrong products on some. */
enum { OLDEST = 12 }; /* of 0.3 */
enum { ROW_MAJOR = 101, AS_STORED = 111, TRANSPOSED = 112 };
enum { THREADS_OF_POSIX = 1 };

static const struct library_call calls[] = {
	{ "cblas_sgemm", offsetof(struct openblas, cblas_sgemm) },
	{ "openblas_get_config", offsetof(struct openblas, openblas_get_config) },
	{ "openblas_get_parallel", offsetof(struct openblas, openblas_get_parallel) },
	{ "openblas_set_num_threads", offsetof(struct openblas, openblas_set_num_threads) },
	{ 0 }
};

/* Set before main, or once by the first large product. */
static struct {
	bool wanted;	     /* large products look for the library */
	bool linked;	     /* it is in this program */
	char path[PATH_MAX]; /* "": this host has none */
	struct openblas library;
	bool usable;
	sem_t free_calls;
} blas;

#if defined(__x86_64__)
#define TRIPLET "x86_64-linux-gnu"
/* Twice as fast as our plain kernels, which have vectors of half the width. Without AVX, and with
 * AVX2, ours are as fast. */
static bool is_faster(void)
{
	return __builtin_cpu_supports("avx") && !__builtin_cpu_supports("avx2") &&
	       !__builtin_cpu_supports("fma") && !__builtin_cpu_supports("fma4");
}
#else
#define TRIPLET "aarch64-linux-gnu"
/* Not measured, unless it is linked. */
static bool is_faster(void)
{
	return false;
}
#endif

/* Builds with threads of POSIX first: only these allow calls from several threads at once. Looks
 * for files, as opening a library by its name would load it. */
static bool find_library(char *path)
{
	static const char *const names[] = { "libopenblasp.so.0", "libopenblas_pthreads.so.0",
					     "libopenblas.so.0", "libopenblas.so.3",
					     "libopenblas.so" };
	static const char *const dirs[] = { "/usr/local/lib", ("/usr/lib/" TRIPLET), "/usr/lib64",
					    "/usr/lib" };

	for (size_t i = 0; i < ARRAY_SIZE(names); i++)
		for (size_t j = 0; j < ARRAY_SIZE(dirs); j++) {
			char file[128];

			snprintf(file, sizeof(file), "%s/%s", dirs[j], names[i]);
			if (realpath(file, path))
				return true;
		}
	path[0] = '\0';
	return false;
}

/* Before main, so that it is constant for all threads. DSTRAIN_ISA asks for kernels that all hosts
 * have. */
__attribute__((constructor(102))) static void openblas_choose(void)
{
	const char *wanted = getenv("DSTRAIN_OPENBLAS");
	bool always = wanted && strcmp(wanted, "yes") == 0;

	if ((always || (!wanted && !getenv("DSTRAIN_ISA"))) && openblas_linked(&blas.library)) {
		blas.wanted = blas.linked = true;
	} else if (always) {
		blas.wanted = true; /* its absence is worth a warning */
		find_library(blas.path);
	} else if (!wanted && !getenv("DSTRAIN_ISA") && is_faster()) {
		blas.wanted = find_library(blas.path);
	}
}

const char *openblas_name(void)
{
	if (blas.linked)
		return "openblas";
	return blas.path[0] ? strrchr(blas.path, '/') + 1 : NULL;
}

bool openblas_split_is_exact(void)
{
	return blas.linked;
}

static void multiply(const struct openblas *library, const struct gemm_part *part)
{
	bool ta = part->s_k != 1, tb = part->v_x != 1;

	library->cblas_sgemm(
		ROW_MAJOR, ta ? TRANSPOSED : AS_STORED, tb ? TRANSPOSED : AS_STORED, (int)part->y,
		(int)part->x, (int)part->k, 1, part->s, (int)(ta ? part->s_k : part->s_y), part->v,
		(int)(tb ? part->v_x : part->v_k), part->beta, part->c, (int)part->c_y);
	for (size_t i = 0; i < part->y; i++) {
		float *row = part->c + i * part->c_y;

		if (part->bias)
			kernels()->sum(row, row, part->bias, part->x, part->relu);
		else if (part->relu)
			kernels()->relu(row, row, part->x);
	}
}

void openblas_gemm(const struct gemm_part *part)
{
	while (sem_wait(&blas.free_calls) < 0)
		continue;
	multiply(&blas.library, part);
	sem_post(&blas.free_calls);
}

enum { GAP = 3, TRIAL_MOST = 800 }; /* floats between rows, and the longest side */

/* Numbers in [-1, 1) without a pattern. */
static float *trial_floats(size_t count, uint32_t seed)
{
	float *x = xaligned(count * sizeof(*x));

	for (size_t i = 0; i < count; i++) {
		seed = seed * 1664525 + 1013904223;
		x[i] = (float)(seed >> 8) / (1 << 23) - 1;
	}
	return x;
}

/* One product by both. Sums of k products below 1 differ by less than k roundings. */
static bool trial_agrees(const struct openblas *library, struct gemm_part part, bool ta, bool tb)
{
	size_t count = part.y * (part.x + GAP);
	SCOPED_FREE float *s = trial_floats((part.y + GAP) * (part.k + GAP), 1);
	SCOPED_FREE float *v = trial_floats((part.x + GAP) * (part.k + GAP), 2);
	SCOPED_FREE float *bias = trial_floats(part.x, 3);
	SCOPED_FREE float *ours = trial_floats(count, 4);
	SCOPED_FREE float *theirs = trial_floats(count, 4);
	bool agrees = true;

	for (size_t i = 0; i < count && part.beta == 0; i++)
		ours[i] = theirs[i] = i % (part.x + GAP) < part.x ? NAN : 0;
	part.s = s;
	part.s_y = ta ? 1 : part.k + GAP;
	part.s_k = ta ? part.y + GAP : 1;
	part.v = v;
	part.v_k = tb ? 1 : part.x + GAP;
	part.v_x = tb ? part.k + GAP : 1;
	part.c_y = part.x + GAP;
	part.c_x = 1;
	part.bias = part.relu ? bias : NULL;
	part.c = ours;
	kernels()->gemm(&part);
	part.c = theirs;
	multiply(library, &part);
	for (size_t i = 0; i < count; i++) /* also false for what is not a number */
		agrees = agrees && fabsf(ours[i] - theirs[i]) <= 1e-6f + (float)part.k * 1.2e-7f;
	return agrees;
}

/* Whole tiles and tails, one and several blocks of k, in every orientation. */
static int compare_products(const struct openblas *library, struct error *err)
{
	static const size_t sizes[][3] = {
		{ 64, 64, 64 }, { 33, 50, 71 }, { 128, 31, TRIAL_MOST }, { 17, 200, 16 }
	};

	for (size_t i = 0; i < 4 * ARRAY_SIZE(sizes); i++)
		for (int beta = 0; beta < 2; beta++) {
			const size_t *size = sizes[i / 4];
			struct gemm_part part = { .y = size[0],
						  .x = size[1],
						  .k = size[2],
						  .beta = (float)beta,
						  .relu = beta == 0 };

			if (!trial_agrees(library, part, i & 1, i & 2))
				return error_set(err,
						 "the library gives wrong results on this CPU");
		}
	return 0;
}

static int check_build(const struct openblas *library, struct error *err)
{
	const char *config = library->openblas_get_config();
	unsigned major = 0, minor = 0, patch = 0;

	if (sscanf(config, "OpenBLAS %u.%u.%u", &major, &minor, &patch) != 3 ||
	    (major == 0 && (minor < 3 || (minor == 3 && patch < OLDEST))))
		return error_set(err, "the library is older than OpenBLAS 0.3.%d", OLDEST);
	if (strstr(config, "USE64BITINT"))
		return error_set(
			err, "the library was built with 64-bit integers, which are not supported");
	if (library->openblas_get_parallel() != THREADS_OF_POSIX)
		return error_set(err, "the library was built without pthreads and is not "
				      "thread-safe; install the pthreads build of OpenBLAS");
	return 0;
}

/* Opens the library while restricted to one CPU. Otherwise it would start a busy-waiting thread on
 * each of them. */
static void *open_quietly(const char *path)
{
	const char *const names[] = { path, NULL };
	cpu_set_t before, one;
	bool known = sched_getaffinity(0, sizeof(before), &before) == 0;
	void *library;

	CPU_ZERO(&one);
	for (int i = 0; known && i < CPU_SETSIZE && CPU_COUNT(&one) == 0; i++)
		if (CPU_ISSET(i, &before))
			CPU_SET(i, &one);
	if (known)
		sched_setaffinity(0, sizeof(one), &one);
	library = library_open(names);
	if (known)
		sched_setaffinity(0, sizeof(before), &before);
	return library;
}

int openblas_load(struct openblas *out, const char *path, struct error *err)
{
	void *library = open_quietly(path);
	const char *missing;

	if (!library)
		return error_set(err, "%s", dlerror());
	if (!library_find(out, library, calls, &missing))
		return error_set(err, "the library has no symbol '%s'", missing);
	if (check_build(out, err) < 0)
		return -1;
	out->openblas_set_num_threads(1);
	return compare_products(out, err);
}

static void openblas_begin(void)
{
	struct error err;

	sem_init(&blas.free_calls, 0, MOST_CALLS);
	if (blas.linked) {
		blas.usable = compare_products(&blas.library, &err) == 0;
		if (blas.usable)
			log_info("using the built-in OpenBLAS for matrix multiplication");
		else
			log_warn("not using the built-in OpenBLAS: %s", err.text);
		return;
	}
	if (!blas.path[0]) {
		log_warn("DSTRAIN_OPENBLAS is set, but OpenBLAS was not found on this host");
		return;
	}
	blas.usable = openblas_load(&blas.library, blas.path, &err) == 0;
	if (blas.usable)
		log_info("using '%s' for large matrix multiplications: %s", blas.path,
			 blas.library.openblas_get_config());
	else
		log_warn("not using '%s' for matrix multiplication: %s", blas.path, err.text);
}

bool openblas_takes(size_t m, size_t n, size_t k)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	size_t fewest = blas.linked ? FEWEST_STEPS : SHORTEST;
	size_t smallest = blas.linked ? SMALLEST_LINKED : SMALLEST;

	if (!blas.wanted || m < SHORTEST || n < SHORTEST || k < fewest || m * n * k < smallest)
		return false;
	pthread_once(&once, openblas_begin);
	return blas.usable;
}
