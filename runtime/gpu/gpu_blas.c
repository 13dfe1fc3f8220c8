/* Matrix multiplication on a GPU, through cuBLAS or the built-in kernel. */
#include "runtime/gpu/gpu_blas.h"

#include <assert.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "runtime/gpu/gpu.h"
#include "runtime/gpu/gpu_array.h"
#include "runtime/gpu/gpu_watch.h"

#define CALL(name, arguments) { #name, offsetof(struct gpu_blas, name) },
static const struct library_call calls[] = { BLAS_CALLS(CALL){ 0 } };
static const struct library_call lt_calls[] = { BLAS_LT_CALLS(CALL){ 0 } };

/* Memory for a rounded copy. Outgrown buffers are kept, as captured graphs may use them. */
struct gpu_rounded {
	struct gpu_rounded *smaller;
	void *at;
	size_t bytes;
};

/* Grows at least twofold, so that the outgrown buffers together are smaller than the largest. */
static void *room_for(struct gpu_blas *blas, enum gpu_factor which, size_t bytes)
{
	struct gpu_rounded *last = blas->rounded[which], *room;
	struct error err;

	if (last && last->bytes >= bytes)
		return last->at;
	room = xcalloc(1, sizeof(*room));
	room->smaller = last;
	room->bytes = last && 2 * last->bytes > bytes ? 2 * last->bytes : bytes;
	if (gpu_alloc(blas->gpu, &room->at, room->bytes, &err) < 0) {
		gpu_fail(blas->gpu);
		free(room);
		return NULL;
	}
	blas->rounded[which] = room;
	return room->at;
}

const void *gpu_blas_round(struct gpu_blas *blas, enum gpu_factor which, const float *x,
			   size_t rows, size_t count, size_t *step)
{
	/* cuBLAS is fastest with rows that begin at multiples of 16 bytes */
	enum { ALIGN = 8, WARP = 32, MOST_THREADS = 256, MOST_ROWS = 65535 };
	size_t row = (count + ALIGN - 1) / ALIGN * ALIGN, pairs = row / 2;
	void *to = room_for(blas, which, rows * row * sizeof(uint16_t));
	uint32_t threads =
		pairs < MOST_THREADS ? (uint32_t)(pairs + WARP - 1) / WARP * WARP : MOST_THREADS;
	uint32_t grid[] = { (uint32_t)((pairs + MOST_THREADS - 1) / MOST_THREADS),
			    (uint32_t)(rows < MOST_ROWS ? rows : MOST_ROWS), 1 };

	if (to)
		gpu_launch(blas->gpu, GPU_round, grid, threads,
			   &(struct round_call){ .to = to,
						 .from = x,
						 .step = *step,
						 .rows = rows,
						 .count = (uint32_t)count,
						 .pairs = (uint32_t)pairs });
	*step = row;
	return to;
}

struct gpu_blas *gpu_blas_new(struct gpu *gpu, void *library, enum gpu_precision precision)
{
	static const int modes[] = { [GPU_TF32] = FOREIGN_TF32,
				     [GPU_FLOAT32] = FOREIGN_FLOAT32,
				     [GPU_BF16] = FOREIGN_FULL_REDUCTION };
	struct gpu_blas *blas = xcalloc(1, sizeof(*blas));
	const char *missing;

	if (!library || !library_find(blas, library, calls, &missing) ||
	    GPU_WATCH(blas->cublasCreate_v2(&blas->handle)) != 0) {
		free(blas);
		return NULL;
	}
	blas->library = library;
	blas->precision = precision;
	blas->most_span = INT32_MAX;
	blas->gpu = gpu;
	/* libcublas depends on libcublasLt, so the search finds the matching version. */
	blas->has_lt = library_find(blas, library, lt_calls, &missing);
	gpu_note_blas(gpu, blas->cublasGetVersion_v2(blas->handle, &blas->version));
	gpu_note_blas(gpu, blas->cublasSetStream_v2(blas->handle, gpu_stream(gpu, GPU_COMPUTE)));
	gpu_note_blas(gpu, blas->cublasSetMathMode(blas->handle, modes[precision]));
	/* Otherwise cuBLAS allocates a workspace for each graph. Setting the stream resets it. */
	if (blas->has_lt)
		gpu_note_blas(gpu, blas->cublasSetWorkspace_v2(blas->handle, gpu_workspace(gpu),
							       GPU_WORKSPACE));
	return blas;
}

void gpu_blas_free(struct gpu_blas *blas)
{
	if (!blas)
		return;
	for (int i = 0; i < GPU_FACTORS; i++)
		while (blas->rounded[i]) {
			struct gpu_rounded *room = blas->rounded[i];

			blas->rounded[i] = room->smaller;
			gpu_free(blas->gpu, room->at);
			free(room);
		}
	GPU_WATCH(blas->cublasDestroy_v2(blas->handle));
	free(blas);
}

static int type_of(bool bf16)
{
	return bf16 ? FOREIGN_BF16 : FOREIGN_REAL;
}

enum { ALIGNED_BYTES = 16 };

static bool is_aligned(const void *matrix, size_t stride, bool bf16)
{
	return ((uintptr_t)matrix | stride * gpu_element_bytes(bf16)) % ALIGNED_BYTES == 0;
}

static bool has_aligned_rows(const struct gpu_gemm *g)
{
	return is_aligned(g->a, g->lda, g->a_bf16) && is_aligned(g->b, g->ldb, g->b_bf16) &&
	       is_aligned(g->c, g->ldc, g->c_bf16) && is_aligned(g->addend, 0, false);
}

/* The descriptors of a cuBLASLt call. cuBLAS is column-major, so it computes C^T = B^T A^T. */
struct matmul {
	void *operation, *preference, *b, *a, *c;
};

static bool describe_operation(const struct gpu_blas *blas, const struct gpu_gemm *g,
			       const void *bias, void **out)
{
	const int32_t tb = g->tb, ta = g->ta;
	const uint32_t epilogue = !bias	    ? FOREIGN_LT_PLAIN
				  : g->relu ? FOREIGN_LT_RELU_BIAS
					    : FOREIGN_LT_BIAS;
	int (*set)(void *, int, const void *, size_t) = blas->cublasLtMatmulDescSetAttribute;

	return !blas->cublasLtMatmulDescCreate(
		       out, blas->precision == GPU_TF32 ? FOREIGN_SUMS_TF32 : FOREIGN_SUMS,
		       FOREIGN_REAL) &&
	       !set(*out, FOREIGN_LT_TRANSA, &tb, sizeof(tb)) &&
	       !set(*out, FOREIGN_LT_TRANSB, &ta, sizeof(ta)) &&
	       !set(*out, FOREIGN_LT_EPILOGUE, &epilogue, sizeof(epilogue)) &&
	       !set(*out, FOREIGN_LT_BIAS_POINTER, &bias, sizeof(bias));
}

/* Allows only algorithms that add partial sums in float32, and that need no more alignment than
 * has_aligned_rows checks. */
static bool describe_preference(const struct gpu_blas *blas, void **out)
{
	const uint64_t workspace = GPU_WORKSPACE;
	const uint32_t reduction = FOREIGN_LT_REDUCE_IN_FLOAT32, alignment = ALIGNED_BYTES;
	int (*set)(void *, int, const void *, size_t) = blas->cublasLtMatmulPreferenceSetAttribute;
	bool described = !blas->cublasLtMatmulPreferenceCreate(out) &&
			 !set(*out, FOREIGN_LT_WORKSPACE, &workspace, sizeof(workspace)) &&
			 !set(*out, FOREIGN_LT_REDUCTION, &reduction, sizeof(reduction));

	for (int i = FOREIGN_LT_ALIGNMENT_A; i <= FOREIGN_LT_ALIGNMENT_D && described; i++)
		described = !set(*out, i, &alignment, sizeof(alignment));
	return described;
}

static bool describe_matrices(const struct gpu_blas *blas, const struct gpu_gemm *g,
			      struct matmul *mm)
{
	int (*layout)(void **, int, uint64_t, uint64_t, int64_t) = blas->cublasLtMatrixLayoutCreate;

	return !layout(&mm->b, type_of(g->b_bf16), g->tb ? g->k : g->n, g->tb ? g->n : g->k,
		       (int64_t)g->ldb) &&
	       !layout(&mm->a, type_of(g->a_bf16), g->ta ? g->m : g->k, g->ta ? g->k : g->m,
		       (int64_t)g->lda) &&
	       !layout(&mm->c, type_of(g->c_bf16), g->n, g->m, (int64_t)g->ldc);
}

static void matmul_release(const struct gpu_blas *blas, const struct matmul *mm)
{
	void *layouts[] = { mm->a, mm->b, mm->c };

	for (size_t i = 0; i < ARRAY_SIZE(layouts); i++)
		if (layouts[i])
			blas->cublasLtMatrixLayoutDestroy(layouts[i]);
	if (mm->operation)
		blas->cublasLtMatmulDescDestroy(mm->operation);
	if (mm->preference)
		blas->cublasLtMatmulPreferenceDestroy(mm->preference);
}

/* Multiplies with the addend, bias and relu in the epilogue. Returns false, with nothing queued, if
 * cuBLASLt has no algorithm for that. A cuBLAS handle is also a valid cuBLASLt handle. */
static bool multiply_fused(struct gpu *gpu, const struct gpu_gemm *g)
{
	const struct gpu_blas *blas = gpu_blas(gpu);
	const void *bias = g->c_bf16 ? (const void *)g->bias_bf16 : g->bias; /* has C's type */
	const float one = 1;
	struct foreign_heuristic best = { 0 };
	struct matmul mm = { 0 };
	int found = 0, status = FOREIGN_NOT_SUPPORTED;

	if ((!bias && (g->bias || g->relu || !g->addend)) || !blas->has_lt || g->m == 0 ||
	    !has_aligned_rows(g) || !is_aligned(bias, g->n, g->c_bf16))
		return false;
	if (describe_operation(blas, g, bias, &mm.operation) &&
	    describe_preference(blas, &mm.preference) && describe_matrices(blas, g, &mm) &&
	    !blas->cublasLtMatmulAlgoGetHeuristic(blas->handle, mm.operation, mm.b, mm.a, mm.c,
						  mm.c, mm.preference, 1, &best, &found) &&
	    found > 0 && best.state == 0)
		status = GPU_WATCH(blas->cublasLtMatmul(
			blas->handle, mm.operation, &one, g->b, mm.b, g->a, mm.a,
			g->addend ? &one : &g->beta, g->addend ? g->addend : g->c, mm.c, g->c, mm.c,
			best.algorithm, gpu_workspace(gpu), GPU_WORKSPACE,
			gpu_stream(gpu, GPU_COMPUTE)));
	matmul_release(blas, &mm);
	if (status == FOREIGN_NOT_SUPPORTED)
		return false;
	gpu_note_blas(gpu, status);
	return true;
}

static void multiply(struct gpu *gpu, const struct gpu_gemm *g)
{
	const struct gpu_blas *blas = gpu_blas(gpu);
	const int m = (int)g->m, n = (int)g->n, k = (int)g->k;
	const int lda = (int)g->lda, ldb = (int)g->ldb, ldc = (int)g->ldc;
	const float one = 1;

	if (multiply_fused(gpu, g))
		return;
	if (blas->precision == GPU_BF16)
		gpu_note_blas(gpu, GPU_WATCH(blas->cublasGemmEx(
					   blas->handle, g->tb, g->ta, n, m, k, &one, g->b,
					   FOREIGN_BF16, ldb, g->a, FOREIGN_BF16, lda, &g->beta,
					   g->c, type_of(g->c_bf16), ldc, FOREIGN_SUMS,
					   FOREIGN_ANY_ALGORITHM)));
	else
		gpu_note_blas(gpu, GPU_WATCH(blas->cublasSgemm_v2(blas->handle, g->tb, g->ta, n, m,
								  k, &one, g->b, ldb, g->a, lda,
								  &g->beta, g->c, ldc)));
	if (g->bias || g->relu)
		gpu_launch_each(gpu, GPU_finish, (uint64_t)g->m * g->n,
				&(struct finish_call){ .c = { g->c, g->c_bf16 },
						       .bias = g->bias,
						       .c_row = g->ldc,
						       .rows = (uint32_t)g->m,
						       .count = (uint32_t)g->n,
						       .relu = g->relu });
}

static void *advanced(const void *matrix, bool bf16, size_t elements)
{
	return (void *)((uintptr_t)matrix + elements * gpu_element_bytes(bf16));
}

/* If *length is worth splitting, shortens it to an aligned length and sets *rest to the remainder.
 */
static bool split(size_t *length, size_t *rest)
{
	if (*length < GPU_LEAST_SPLIT || *length % GPU_ALIGNMENT == 0)
		return false;
	*rest = *length % GPU_ALIGNMENT;
	*length -= *rest;
	return true;
}

/* Splits an odd dimension, such as a vocabulary, into an aligned part and a thin remainder. Unlike
 * padding, this needs no copies of the weights and their gradient. */
static void multiply_aligned(struct gpu *gpu, const struct gpu_gemm *g)
{
	struct gpu_gemm most = *g, rest = *g;

	if (split(&most.n, &rest.n)) {
		rest.b = advanced(g->b, g->b_bf16, most.n * (g->tb ? g->ldb : 1));
		rest.c = advanced(g->c, g->c_bf16, most.n);
		rest.bias = g->bias ? g->bias + most.n : NULL;
		rest.bias_bf16 = g->bias_bf16 ? g->bias_bf16 + most.n : NULL;
	} else if (g->ta && split(&most.m, &rest.m)) {
		rest.a = advanced(g->a, g->a_bf16, most.m);
		rest.c = advanced(g->c, g->c_bf16, most.m * g->ldc);
	} else if ((!g->ta || g->tb) && split(&most.k, &rest.k)) {
		rest.a = advanced(g->a, g->a_bf16, most.k * (g->ta ? g->lda : 1));
		rest.b = advanced(g->b, g->b_bf16, most.k * (g->tb ? 1 : g->ldb));
		rest.bias = NULL;
		rest.bias_bf16 = NULL;
		rest.relu = false;
		most.beta = 1;
	} else {
		multiply(gpu, g);
		return;
	}
	multiply(gpu, &rest);
	multiply_aligned(gpu, &most);
}

/* Some cuBLAS kernels for thin matrices, such as the remainder of a vocabulary, compute offsets in
 * 32 bits. The logits of a large micro-batch exceed that, so their rows are divided. */
static void multiply_in_parts(struct gpu *gpu, const struct gpu_gemm *g)
{
	size_t rows = g->ta ? g->k : g->m, step = g->ta || g->lda > g->ldc ? g->lda : g->ldc;
	size_t half = rows / 2 / GPU_ALIGNMENT * GPU_ALIGNMENT;
	struct gpu_gemm first = *g, second = *g;

	if (half == 0 || rows * step <= gpu_blas(gpu)->most_span) {
		(has_aligned_rows(g) ? multiply_aligned : multiply)(gpu, g);
		return;
	}
	second.a = advanced(g->a, g->a_bf16, half * g->lda);
	if (g->ta) {
		first.k = half;
		first.bias = NULL;
		first.bias_bf16 = NULL;
		first.relu = false;
		second.k -= half;
		second.b = advanced(g->b, g->b_bf16, half * (g->tb ? 1 : g->ldb));
		second.beta = 1;
	} else {
		first.m = half;
		second.m -= half;
		second.c = advanced(g->c, g->c_bf16, half * g->ldc);
	}
	multiply_in_parts(gpu, &first);
	multiply_in_parts(gpu, &second);
}

/* Replaces float32 operands with rounded copies. Returns false if the GPU is out of memory. */
static bool round_operands(struct gpu_blas *blas, struct gpu_gemm *g)
{
	if (!g->a_bf16)
		g->a = gpu_blas_round(blas, GPU_LEFT, g->a, g->ta ? g->k : g->m,
				      g->ta ? g->m : g->k, &g->lda);
	if (!g->b_bf16)
		g->b = gpu_blas_round(blas, GPU_RIGHT, g->b, g->tb ? g->n : g->k,
				      g->tb ? g->k : g->n, &g->ldb);
	g->a_bf16 = g->b_bf16 = true;
	return g->a && g->b;
}

static void multiply_built_in(struct gpu *gpu, const struct gpu_gemm *g)
{
	uint32_t grid[] = { (uint32_t)((g->n + PRODUCT_TILE - 1) / PRODUCT_TILE),
			    (uint32_t)((g->m + PRODUCT_TILE - 1) / PRODUCT_TILE), 1 };

	gpu_launch(gpu, GPU_product, grid, PRODUCT_THREADS,
		   &(struct product_call){ .a = g->a,
					   .b = g->b,
					   .bias = g->bias,
					   .c = g->c,
					   .a_row = g->ta ? 1 : g->lda,
					   .a_column = g->ta ? g->lda : 1,
					   .b_row = g->tb ? 1 : g->ldb,
					   .b_column = g->tb ? g->ldb : 1,
					   .c_row = g->ldc,
					   .m = (uint32_t)g->m,
					   .n = (uint32_t)g->n,
					   .k = (uint32_t)g->k,
					   .relu = g->relu,
					   .beta = g->beta });
}

void gpu_gemm(struct gpu *gpu, const struct gpu_gemm *gemm)
{
	const struct gpu_blas *blas = gpu_blas(gpu);
	struct gpu_gemm g = *gemm;

	g.lda = g.lda ? g.lda : g.ta ? g.m : g.k;
	g.ldb = g.ldb ? g.ldb : g.tb ? g.k : g.n;
	g.ldc = g.ldc ? g.ldc : g.n;
	if (gpu_precision(gpu) == GPU_BF16 && !round_operands(gpu_blas(gpu), &g))
		return;
	if (g.addend) {
		if (blas && multiply_fused(gpu, &g))
			return;
		gpu_copy(gpu, g.c, g.addend, g.m * g.n * sizeof(float));
		g.addend = NULL;
		g.beta = 1;
	}
	if (blas && g.m > 0 && g.k > 0) /* cuBLAS need not clear C for a rank without samples */
		multiply_in_parts(gpu, &g);
	else
		multiply_built_in(gpu, &g);
}

static void multiply_batch_built_in(struct gpu *gpu, const struct gpu_batch *g)
{
	uint32_t grid[] = { (uint32_t)((g->n + PRODUCT_TILE - 1) / PRODUCT_TILE),
			    (uint32_t)((g->m + PRODUCT_TILE - 1) / PRODUCT_TILE),
			    (uint32_t)g->count };

	assert(g->a.type == GPU_TYPE_FLOAT32);
	gpu_launch(gpu, GPU_product, grid, PRODUCT_THREADS,
		   &(struct product_call){ .a_table = g->a.table,
					   .b_table = g->b.table,
					   .c_table = g->c.table,
					   .a_row = g->ta ? 1 : g->a.step,
					   .a_column = g->ta ? g->a.step : 1,
					   .b_row = g->tb ? 1 : g->b.step,
					   .b_column = g->tb ? g->b.step : 1,
					   .c_row = g->c.step,
					   .m = (uint32_t)g->m,
					   .n = (uint32_t)g->n,
					   .k = (uint32_t)g->k,
					   .beta = g->beta });
}

/* cuBLAS is column-major, so it computes the transposed product. The handle's math mode decides
 * whether float32 inputs are rounded to TF32. */
void gpu_gemm_batch(struct gpu *gpu, const struct gpu_batch *g)
{
	static const int types[] = { [GPU_TYPE_FLOAT32] = FOREIGN_REAL,
				     [GPU_TYPE_BF16] = FOREIGN_BF16,
				     [GPU_TYPE_FLOAT16] = FOREIGN_FLOAT16 };
	const struct gpu_blas *blas = gpu_blas(gpu);
	const float one = 1;

	if (gpu_has_failed(gpu))
		return;
	if (!blas) {
		multiply_batch_built_in(gpu, g);
		return;
	}
	gpu_note_blas(gpu,
		      GPU_WATCH(blas->cublasGemmBatchedEx(
			      blas->handle, g->tb, g->ta, (int)g->n, (int)g->m, (int)g->k, &one,
			      (const void *const *)g->b.table, types[g->b.type], (int)g->b.step,
			      (const void *const *)g->a.table, types[g->a.type], (int)g->a.step,
			      &g->beta, g->c.table, types[g->c.type], (int)g->c.step, (int)g->count,
			      FOREIGN_SUMS, FOREIGN_ANY_ALGORITHM)));
}
