/* Selects the kernels for this CPU. */
#include "runtime/device/kernels.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

extern const struct kernels kernels_plain;
#if defined(__aarch64__)
extern const struct kernels kernels_neon; /* all of these CPUs have it */
#elif defined(__x86_64__)
#include <cpuid.h>

extern const struct kernels kernels_avx2, kernels_avx512;

/* Older compilers do not know F16C in __builtin_cpu_supports. */
static bool has_avx2(void)
{
	unsigned eax, ebx, ecx, edx;

	return __builtin_cpu_supports("avx2") && __builtin_cpu_supports("fma") &&
	       __get_cpuid(1, &eax, &ebx, &ecx, &edx) && (ecx & bit_F16C);
}

static bool has_avx512(void)
{
	return has_avx2() && __builtin_cpu_supports("avx512f") &&
	       __builtin_cpu_supports("avx512dq") && __builtin_cpu_supports("avx512bw") &&
	       __builtin_cpu_supports("avx512vl");
}
#endif

enum { MOST_SETS = 3 };

static const struct kernels *sets[MOST_SETS + 1] = { &kernels_plain };
static const struct kernels *usual = &kernels_plain, *chosen = &kernels_plain;

/* Before main, so that it is constant for all threads. */
__attribute__((constructor(102))) static void kernels_choose_usual(void)
{
	const char *wanted = getenv("DSTRAIN_ISA");
	size_t count = 1;

#if defined(__x86_64__)
	if (has_avx2())
		sets[count++] = &kernels_avx2;
	if (has_avx512())
		sets[count++] = &kernels_avx512;
#elif defined(__aarch64__)
	sets[count++] = &kernels_neon;
#endif
	usual = sets[count - 1];
	for (size_t i = 0; wanted && i < count; i++)
		if (strcmp(sets[i]->isa, wanted) == 0)
			usual = sets[i];
	chosen = usual;
}

const struct kernels *kernels(void)
{
	return chosen;
}

const struct kernels *const *kernels_all(void)
{
	return sets;
}

void kernels_choose(const struct kernels *set)
{
	chosen = set ? set : usual;
}
