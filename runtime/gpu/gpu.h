/*
 * One GPU, accessed through the host's driver and cuBLAS, which are loaded at run time. Calls queue
 * work on streams and return immediately. Errors are sticky and reported by gpu_check. A gpu
 * belongs to one thread.
 */
#ifndef DSTRAIN_RUNTIME_GPU_H
#define DSTRAIN_RUNTIME_GPU_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/gpu/calls.h"

struct error;
struct gpu;
struct gpu_blas;
struct CUevent_st;
struct CUstream_st;

enum gpu_stream { GPU_COMPUTE, GPU_TRAFFIC, GPU_STREAMS };
enum gpu_kernel {
#define GPU_NUMBER(name, type) GPU_##name,
	GPU_KERNELS(GPU_NUMBER) GPU_KERNEL_COUNT
};

/* Precision of GEMM inputs. Accumulation is always in float32. */
enum gpu_precision { GPU_TF32, GPU_FLOAT32, GPU_BF16 };

#define GPU_DRIVER "libcuda.so.1"
enum { GPU_NAME = 64, GPU_MOST = 128 };
struct gpu_list {
	size_t count;
	char name[GPU_NAME];	      /* of the first */
	bool exclusive;		      /* some GPU admits only one process */
	char ids[GPU_MOST][GPU_NAME]; /* UUIDs, which are the same in every process */
};
/* Lists the visible GPUs that can run the kernels; fails if there are none. See gpu_probe.h. */
int gpu_list(struct gpu_list *out, struct error *err);
/* Opens a GPU of that list with the first cuBLAS that starts, or (below) without cuBLAS. */
int gpu_open(struct gpu **out, int number, enum gpu_precision precision, struct error *err);
int gpu_open_builtin(struct gpu **out, int number, enum gpu_precision precision, struct error *err);
void gpu_close(struct gpu *gpu);		  /* may be NULL */
const char *gpu_name(const struct gpu *gpu);	  /* "NVIDIA H200" */
bool gpu_has_blas(const struct gpu *gpu);	  /* false: GEMMs use the built-in float32 kernel */
struct gpu_blas *gpu_blas(const struct gpu *gpu); /* NULL: none */
/* Replaces cuBLAS with a file of gpu_library.h, before any model is built. Returns false, and
 * selects the built-in kernel, if that is missing or unusable. */
bool gpu_use_blas(struct gpu *gpu, const char *file);
/* The precision in effect: float32 without cuBLAS, and on GPUs that lack tf32 and bf16. */
enum gpu_precision gpu_precision(const struct gpu *gpu);
/* Device memory that any cuBLAS call or gpu_sum_rows may overwrite. */
enum { GPU_WORKSPACE = 32 << 20 };
void *gpu_workspace(const struct gpu *gpu);
/* Reports the first failure since gpu_open. */
int gpu_check(struct gpu *gpu, struct error *err);
/* Record a failure for gpu_check: out of memory, a driver status, or a library status. Status 0
 * means success. */
void gpu_fail(struct gpu *gpu);
void gpu_note(struct gpu *gpu, int status);
void gpu_note_blas(struct gpu *gpu, int status);
/* After a failure, no kernel is launched: the indices and pointers that it reads may be undefined.
 */
bool gpu_has_failed(const struct gpu *gpu);
/* Replaces the recorded failure (0: none) and returns the previous one. */
int gpu_swap_failure(struct gpu *gpu, int failure);

bool gpu_is_integrated(struct gpu *gpu); /* its memory is the host's */
size_t gpu_free_bytes(struct gpu *gpu);	 /* device memory; 0 if it is unknown */
/* Allocates uninitialised device memory, aligned to 256 bytes. */
int gpu_alloc(struct gpu *gpu, void **out, size_t bytes, struct error *err);
void gpu_free(struct gpu *gpu, void *memory); /* may be NULL */
/* Allocates host memory. It is page-locked, for fast copies, unless the driver refuses. */
void *gpu_host_alloc(struct gpu *gpu, size_t bytes);
void gpu_host_free(struct gpu *gpu, void *memory); /* may be NULL */

/* Copy to and from the device. Host memory must not change until the copy has completed. */
void gpu_up(struct gpu *gpu, enum gpu_stream stream, void *to, const void *from, size_t bytes);
void gpu_down(struct gpu *gpu, enum gpu_stream stream, void *to, const void *from, size_t bytes);
/* These run on the compute stream. */
void gpu_copy(struct gpu *gpu, void *to, const void *from, size_t bytes);
void gpu_clear(struct gpu *gpu, void *at, size_t bytes);
/* `call` is the kernel's argument struct. */
void gpu_launch(struct gpu *gpu, enum gpu_kernel kernel, const uint32_t grid[3], uint32_t threads,
		const void *call);
/* Launch one warp or thread per element, up to a limit; the kernel loops over the rest. */
void gpu_launch_warps(struct gpu *gpu, enum gpu_kernel kernel, uint64_t count, const void *call);
void gpu_launch_each(struct gpu *gpu, enum gpu_kernel kernel, uint64_t count, const void *call);

/* See struct cpu_gemm. Matrices may be bfloat16 only if gpu_precision is GPU_BF16. */
struct gpu_gemm {
	bool ta, tb, relu;
	bool a_bf16, b_bf16, c_bf16;
	size_t m, n, k;
	size_t lda, ldb, ldc; /* elements between stored rows; 0: contiguous rows */
	const void *a, *b;
	float beta;
	const float *bias;	   /* [n]; may be NULL */
	const uint16_t *bias_bf16; /* a copy, which a bfloat16 C needs to fuse it; may be NULL */
	const float *addend;	   /* added to a contiguous float32 C, with beta 0; may be NULL */
	void *c;
};
/* Tensor cores are fastest if rows and their lengths are multiples of GPU_ALIGNMENT elements. If
 * the rows are, gpu_gemm handles the remainder of a length of GPU_LEAST_SPLIT or more separately.
 */
enum { GPU_ALIGNMENT = 8, GPU_LEAST_SPLIT = 256 };
void gpu_gemm(struct gpu *gpu, const struct gpu_gemm *gemm);

struct CUevent_st *gpu_event_new(struct gpu *gpu);
void gpu_event_free(struct gpu *gpu, struct CUevent_st *event); /* may be NULL */
/* gpu_record captures the work queued on a stream so far; gpu_after makes a stream wait for it. */
void gpu_record(struct gpu *gpu, enum gpu_stream stream, struct CUevent_st *event);
void gpu_after(struct gpu *gpu, enum gpu_stream stream, struct CUevent_st *event);
/* Block until the event, or all work on the stream, has completed. */
void gpu_until(struct gpu *gpu, struct CUevent_st *event);
void gpu_wait(struct gpu *gpu, enum gpu_stream stream);

/* For libraries that queue work themselves. */
struct CUstream_st *gpu_stream(const struct gpu *gpu, enum gpu_stream stream);

#endif
