/* Declarations of the NVIDIA library functions that dstrain calls, so that building needs no CUDA
 * toolkit. tests/gpu/foreign_test.cc checks them against cuda.h and cublas_v2.h. */
#ifndef DSTRAIN_RUNTIME_GPU_FOREIGN_H
#define DSTRAIN_RUNTIME_GPU_FOREIGN_H

#include <stddef.h>
#include <stdint.h>

struct CUstream_st;
struct CUevent_st;
struct CUuuid_st;

/* All return an int, 0 on success. */
#define DRIVER_CALLS(X)                                                                        \
	X(cuInit, (unsigned))                                                                  \
	X(cuDeviceGetCount, (int *))                                                           \
	X(cuDeviceGet, (int *, int))                                                           \
	X(cuDeviceGetName, (char *, int, int))                                                 \
	X(cuDeviceGetUuid, (struct CUuuid_st *, int))                                          \
	X(cuDeviceGetAttribute, (int *, int, int))                                             \
	X(cuDevicePrimaryCtxRetain, (void **, int))                                            \
	X(cuDevicePrimaryCtxRelease_v2, (int))                                                 \
	X(cuCtxSetCurrent, (void *))                                                           \
	X(cuGetErrorString, (int, const char **))                                              \
	X(cuModuleLoadData, (void **, const void *))                                           \
	X(cuModuleUnload, (void *))                                                            \
	X(cuModuleGetFunction, (void **, void *, const char *))                                \
	X(cuMemAlloc_v2, (uint64_t *, size_t))                                                 \
	X(cuMemGetInfo_v2, (size_t *, size_t *))                                               \
	X(cuMemFree_v2, (uint64_t))                                                            \
	X(cuMemHostAlloc, (void **, size_t, unsigned))                                         \
	X(cuMemFreeHost, (void *))                                                             \
	X(cuMemsetD8Async, (uint64_t, unsigned char, size_t, struct CUstream_st *))            \
	X(cuMemcpyHtoDAsync_v2, (uint64_t, const void *, size_t, struct CUstream_st *))        \
	X(cuMemcpyDtoHAsync_v2, (void *, uint64_t, size_t, struct CUstream_st *))              \
	X(cuMemcpyDtoDAsync_v2, (uint64_t, uint64_t, size_t, struct CUstream_st *))            \
	X(cuStreamCreate, (struct CUstream_st **, unsigned))                                   \
	X(cuStreamDestroy_v2, (struct CUstream_st *))                                          \
	X(cuStreamSynchronize, (struct CUstream_st *))                                         \
	X(cuStreamWaitEvent, (struct CUstream_st *, struct CUevent_st *, unsigned))            \
	X(cuEventCreate, (struct CUevent_st **, unsigned))                                     \
	X(cuEventDestroy_v2, (struct CUevent_st *))                                            \
	X(cuEventRecord, (struct CUevent_st *, struct CUstream_st *))                          \
	X(cuEventSynchronize, (struct CUevent_st *))                                           \
	X(cuLaunchKernel, (void *, unsigned, unsigned, unsigned, unsigned, unsigned, unsigned, \
			   unsigned, struct CUstream_st *, void **, void **))

#define GRAPH_CALLS(X)                                              \
	X(cuStreamBeginCapture_v2, (struct CUstream_st *, int))     \
	X(cuStreamEndCapture, (struct CUstream_st *, void **))      \
	X(cuGraphInstantiateWithFlags, (void **, void *, uint64_t)) \
	X(cuGraphLaunch, (void *, struct CUstream_st *))            \
	X(cuGraphExecDestroy, (void *))                             \
	X(cuGraphDestroy, (void *))

#define BLAS_CALLS(X)                                                                            \
	X(cublasCreate_v2, (void **))                                                            \
	X(cublasGetVersion_v2, (void *, int *))                                                  \
	X(cublasDestroy_v2, (void *))                                                            \
	X(cublasSetStream_v2, (void *, struct CUstream_st *))                                    \
	X(cublasGemmBatchedEx,                                                                   \
	  (void *, int, int, int, int, int, const void *, const void *const *, int, int,         \
	   const void *const *, int, int, const void *, void *const *, int, int, int, int, int)) \
	X(cublasSetMathMode, (void *, int))                                                      \
	X(cublasSgemm_v2, (void *, int, int, int, int, int, const float *, const float *, int,   \
			   const float *, int, const float *, float *, int))                     \
	X(cublasGemmEx, (void *, int, int, int, int, int, const void *, const void *, int, int,  \
			 const void *, int, int, const void *, void *, int, int, int, int))

/* cuBLASLt and the workspace, which the first releases of cuBLAS 11 lack. */
#define BLAS_LT_CALLS(X)                                                                           \
	X(cublasSetWorkspace_v2, (void *, void *, size_t))                                         \
	X(cublasLtMatmulDescCreate, (void **, int, int))                                           \
	X(cublasLtMatmulDescSetAttribute, (void *, int, const void *, size_t))                     \
	X(cublasLtMatmulDescDestroy, (void *))                                                     \
	X(cublasLtMatrixLayoutCreate, (void **, int, uint64_t, uint64_t, int64_t))                 \
	X(cublasLtMatrixLayoutDestroy, (void *))                                                   \
	X(cublasLtMatmulPreferenceCreate, (void **))                                               \
	X(cublasLtMatmulPreferenceSetAttribute, (void *, int, const void *, size_t))               \
	X(cublasLtMatmulPreferenceDestroy, (void *))                                               \
	X(cublasLtMatmulAlgoGetHeuristic, (void *, void *, void *, void *, void *, void *, void *, \
					   int, struct foreign_heuristic *, int *))                \
	X(cublasLtMatmul, (void *, void *, const void *, const void *, void *, const void *,       \
			   void *, const void *, const void *, void *, void *, void *,             \
			   const void *, void *, size_t, struct CUstream_st *))

/* cublasLtMatmulHeuristicResult_t */
struct foreign_heuristic {
	uint64_t algorithm[8];
	size_t workspace_bytes;
	int state;
	float waves;
	int reserved[4];
};

struct nccl_id {
	char bytes[128];
};

/* The start of ncclConfig_t. NCCL uses defaults for members that are newer than `version`. */
struct nccl_config {
	size_t size;
	unsigned magic, version;
	int blocking, cluster_size;
};
#define FOREIGN_NCCL_MAGIC 0xcafebeef

#define NCCL_CALLS(X)                                                                            \
	X(ncclGetVersion, (int *))                                                               \
	X(ncclGetUniqueId, (struct nccl_id *))                                                   \
	X(ncclCommInitRankConfig, (void **, int, struct nccl_id, int, struct nccl_config *))     \
	X(ncclCommGetAsyncError, (void *, int *))                                                \
	X(ncclCommAbort, (void *))                                                               \
	X(ncclAllReduce, (const void *, void *, size_t, int, int, void *, struct CUstream_st *)) \
	X(ncclBroadcast, (const void *, void *, size_t, int, int, void *, struct CUstream_st *))

/* Driver functions that supervise NCCL. */
#define RING_CALLS(X)                 \
	X(cuCtxGetCurrent, (void **)) \
	X(cuCtxSetCurrent, (void *))  \
	X(cuEventQuery, (struct CUevent_st *))

enum {
	FOREIGN_NCCL_IN_PROGRESS = 7, /* ncclInProgress */
	FOREIGN_PENDING = 600	      /* CUDA_ERROR_NOT_READY */
};

/* Values of CUresult. */
enum {
	FOREIGN_OUT_OF_MEMORY = 2,
	FOREIGN_BUSY = 46, /* CUDA_ERROR_DEVICE_UNAVAILABLE */
	FOREIGN_NO_DEVICE = 100,
	FOREIGN_NO_BINARY = 209,      /* CUDA_ERROR_NO_BINARY_FOR_GPU */
	FOREIGN_NO_COMPILER = 221,    /* CUDA_ERROR_JIT_COMPILER_NOT_FOUND */
	FOREIGN_NO_COMPILATION = 223, /* CUDA_ERROR_JIT_COMPILATION_DISABLED */
	FOREIGN_SYSTEM = 304,	      /* CUDA_ERROR_OPERATING_SYSTEM */
	FOREIGN_NOT_READY = 802,      /* CUDA_ERROR_SYSTEM_NOT_READY */
	FOREIGN_MISMATCH = 803,	      /* CUDA_ERROR_SYSTEM_DRIVER_MISMATCH */
	FOREIGN_COMPAT = 804,	      /* CUDA_ERROR_COMPAT_NOT_SUPPORTED_ON_DEVICE */
	FOREIGN_UNKNOWN = 999
};

enum {
	FOREIGN_MAJOR = 75,	    /* CU_DEVICE_ATTRIBUTE_COMPUTE_CAPABILITY_MAJOR */
	FOREIGN_INTEGRATED = 18,    /* CU_DEVICE_ATTRIBUTE_INTEGRATED */
	FOREIGN_COMPUTE_MODE = 20,  /* CU_DEVICE_ATTRIBUTE_COMPUTE_MODE */
	FOREIGN_PROHIBITED = 2,	    /* CU_COMPUTEMODE_PROHIBITED */
	FOREIGN_EXCLUSIVE = 3,	    /* CU_COMPUTEMODE_EXCLUSIVE_PROCESS */
	FOREIGN_NCCL_FLOAT32 = 7,   /* ncclFloat32 */
	FOREIGN_NCCL_SUM = 0,	    /* ncclSum */
	FOREIGN_OF_THREAD = 1,	    /* CU_STREAM_CAPTURE_MODE_THREAD_LOCAL */
	FOREIGN_NON_BLOCKING = 1,   /* CU_STREAM_NON_BLOCKING */
	FOREIGN_DISABLE_TIMING = 2, /* CU_EVENT_DISABLE_TIMING */
	FOREIGN_FLOAT32 = 0,	    /* CUBLAS_DEFAULT_MATH */
	FOREIGN_TF32 = 3,	    /* CUBLAS_TF32_TENSOR_OP_MATH */
	FOREIGN_REAL = 0,	    /* CUDA_R_32F */
	FOREIGN_FLOAT16 = 2,	    /* CUDA_R_16F */
	FOREIGN_BF16 = 14,	    /* CUDA_R_16BF */
	FOREIGN_SUMS = 68,	    /* CUBLAS_COMPUTE_32F */
	FOREIGN_ANY_ALGORITHM = -1  /* CUBLAS_GEMM_DEFAULT */
};

enum {
	FOREIGN_NOT_SUPPORTED = 15,	  /* CUBLAS_STATUS_NOT_SUPPORTED */
	FOREIGN_SUMS_TF32 = 77,		  /* CUBLAS_COMPUTE_32F_FAST_TF32 */
	FOREIGN_LT_TRANSA = 3,		  /* CUBLASLT_MATMUL_DESC_TRANSA */
	FOREIGN_LT_TRANSB = 4,		  /* CUBLASLT_MATMUL_DESC_TRANSB */
	FOREIGN_LT_EPILOGUE = 7,	  /* CUBLASLT_MATMUL_DESC_EPILOGUE */
	FOREIGN_LT_BIAS_POINTER = 8,	  /* CUBLASLT_MATMUL_DESC_BIAS_POINTER */
	FOREIGN_LT_PLAIN = 1,		  /* CUBLASLT_EPILOGUE_DEFAULT */
	FOREIGN_LT_BIAS = 4,		  /* CUBLASLT_EPILOGUE_BIAS */
	FOREIGN_LT_RELU_BIAS = 6,	  /* CUBLASLT_EPILOGUE_RELU_BIAS */
	FOREIGN_LT_WORKSPACE = 1,	  /* CUBLASLT_MATMUL_PREF_MAX_WORKSPACE_BYTES */
	FOREIGN_LT_REDUCTION = 3,	  /* CUBLASLT_MATMUL_PREF_REDUCTION_SCHEME_MASK */
	FOREIGN_LT_ALIGNMENT_A = 5,	  /* CUBLASLT_MATMUL_PREF_MIN_ALIGNMENT_A_BYTES */
	FOREIGN_LT_ALIGNMENT_D = 8,	  /* CUBLASLT_MATMUL_PREF_MIN_ALIGNMENT_D_BYTES */
	FOREIGN_LT_REDUCE_IN_FLOAT32 = 2, /* CUBLASLT_REDUCTION_SCHEME_COMPUTE_TYPE */
	FOREIGN_FULL_REDUCTION = 16	  /* CUBLAS_MATH_DISALLOW_REDUCED_PRECISION_REDUCTION */
};

#endif
