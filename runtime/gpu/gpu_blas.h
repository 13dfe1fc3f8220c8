/* A cuBLAS library that is open on a GPU's compute stream. gpu_gemm uses it. */
#ifndef DSTRAIN_RUNTIME_GPU_BLAS_H
#define DSTRAIN_RUNTIME_GPU_BLAS_H

#include "lib/system/library.h"
#include "runtime/gpu/foreign.h"
#include "runtime/gpu/gpu.h"

enum gpu_factor { GPU_LEFT, GPU_RIGHT, GPU_FACTORS };

struct gpu_blas {
	BLAS_CALLS(LIBRARY_POINTER)
	BLAS_LT_CALLS(LIBRARY_POINTER)
	bool has_lt;	  /* BLAS_LT_CALLS are available */
	int version;	  /* 120901 for 12.9.1 */
	size_t most_span; /* elements that the rows of A or C may span in one call */
	void *library, *handle;
	enum gpu_precision precision;
	struct gpu *gpu;
	struct gpu_rounded *rounded[GPU_FACTORS]; /* the largest buffer for each operand */
};

/* Returns NULL if `library` is NULL or does not work with this driver. */
struct gpu_blas *gpu_blas_new(struct gpu *gpu, void *library, enum gpu_precision precision);
void gpu_blas_free(struct gpu_blas *blas); /* may be NULL */

/*
 * Queues a bfloat16 copy of `rows` rows of `count` floats, *step floats apart, and sets *step to
 * the copy's stride. The copy is valid until the next call for the same operand. Returns NULL if
 * the GPU is out of memory, which gpu_check reports.
 */
const void *gpu_blas_round(struct gpu_blas *blas, enum gpu_factor which, const float *x,
			   size_t rows, size_t count, size_t *step);

/* The 16-bit types require GPU_BF16. */
enum gpu_type { GPU_TYPE_FLOAT32, GPU_TYPE_BF16, GPU_TYPE_FLOAT16 };

/* Row-major matrices. Every row must be aligned to 16 bytes, which cuBLAS cannot check. */
struct gpu_matrices {
	void *const *table; /* their addresses, in device memory */
	enum gpu_type type;
	size_t step; /* elements between rows */
};

/* C[m][n] = A[m][k] B[k][n] + beta C for `count` matrices, at most GPU_BATCH_MOST; `ta` and `tb`
 * mean that A or B is stored transposed. A and B have the same type, and C has theirs or float32.
 */
struct gpu_batch {
	bool ta, tb;
	size_t count, m, n, k;
	struct gpu_matrices a, b, c;
	float beta;
};
enum { GPU_BATCH_MOST = 65535 };

void gpu_gemm_batch(struct gpu *gpu, const struct gpu_batch *batch);

#endif
