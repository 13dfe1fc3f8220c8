/*
 * GEMM through OpenBLAS, where it is faster than the built-in kernels (measured by
 * tests/bench/gemm). ARM builds link its kernel statically. Elsewhere the host's library is located
 * at startup but loaded only on first use.
 */
#ifndef DSTRAIN_RUNTIME_DEVICE_OPENBLAS_H
#define DSTRAIN_RUNTIME_DEVICE_OPENBLAS_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct gemm_part;

struct openblas {
	void (*cblas_sgemm)(int order, int ta, int tb, int m, int n, int k, float alpha,
			    const float *a, int lda, const float *b, int ldb, float beta, float *c,
			    int ldc);
	char *(*openblas_get_config)(void);
	int (*openblas_get_parallel)(void);
	void (*openblas_set_num_threads)(int threads);
};

/* Loads a library and checks its results against the built-in GEMM. On failure *out is undefined.
 */
int openblas_load(struct openblas *out, const char *path, struct error *err);

/* Returns true if OpenBLAS's ARM kernel is linked in, and then sets only out->cblas_sgemm. */
bool openblas_linked(struct openblas *out);

/* Returns the file name of the library used for large GEMMs, or NULL. Does not load it. */
const char *openblas_name(void);

/* True if OpenBLAS handles GEMMs of this size. The result is the same in every run on a machine. */
bool openblas_takes(size_t m, size_t n, size_t k);
/* True if splitting a GEMM into parts gives bit-identical results. */
bool openblas_split_is_exact(void);
/* Like kernels()->gemm, for parts whose rows of C are contiguous. */
void openblas_gemm(const struct gemm_part *part);

#endif
