/* Compares runtime/gpu/foreign.h with NVIDIA's headers: it has to compile, and never runs. */
#include <cublasLt.h>
#include <cublas_v2.h>
#include <cuda.h>
#include <type_traits>
#if __has_include(<nccl.h>)
#include <nccl.h>
#endif

#include "runtime/gpu/foreign.h"

/* Bytes of the number that a pointer leads to; 0: no number. */
template <class T> constexpr size_t number_at()
{
	if constexpr (std::is_arithmetic_v<std::remove_pointer_t<T>> || std::is_enum_v<std::remove_pointer_t<T>>)
		return sizeof(std::remove_pointer_t<T>);
	return 0;
}

/* Passed alike: enumerations as int, handles as void *. */
template <class A, class B>
constexpr bool alike = sizeof(A) == sizeof(B) && std::is_pointer_v<A> == std::is_pointer_v<B> &&
		       std::is_floating_point_v<A> == std::is_floating_point_v<B> &&
		       std::is_class_v<A> == std::is_class_v<B> &&
		       (!std::is_pointer_v<A> || number_at<A>() == number_at<B>());

template <class A, class B> constexpr bool same_call = false;
template <class R, class S> constexpr bool same_call<R (*)(), S (*)()> = alike<R, S>;
template <class R, class A, class... As, class S, class B, class... Bs>
constexpr bool same_call<R (*)(A, As...), S (*)(B, Bs...)> =
	alike<A, B> &&same_call<R (*)(As...), S (*)(Bs...)>;

namespace theirs
{

/* C++ has second functions of these names. */
constexpr cublasStatus_t (*cublasGemmEx)(cublasHandle_t, cublasOperation_t, cublasOperation_t, int, int, int,
					 const void *, const void *, cudaDataType, int, const void *,
					 cudaDataType, int, const void *, void *, cudaDataType, int,
					 cublasComputeType_t, cublasGemmAlgo_t) = ::cublasGemmEx;
constexpr cublasStatus_t (*cublasGemmBatchedEx)(cublasHandle_t, cublasOperation_t, cublasOperation_t, int, int,
						int, const void *, const void *const *, cudaDataType, int,
						const void *const *, cudaDataType, int, const void *,
						void *const *, cudaDataType, int, int, cublasComputeType_t,
						cublasGemmAlgo_t) = ::cublasGemmBatchedEx;

#define COMPARE(name, arguments) static_assert(same_call<decltype(+name), int(*) arguments>, #name);
DRIVER_CALLS(COMPARE)
GRAPH_CALLS(COMPARE)
BLAS_CALLS(COMPARE)
BLAS_LT_CALLS(COMPARE)
RING_CALLS(COMPARE)
static_assert(CUDA_ERROR_NOT_READY == FOREIGN_PENDING);
#ifdef NCCL_MAJOR
NCCL_CALLS(COMPARE)
constexpr ncclConfig_t initial = NCCL_CONFIG_INITIALIZER;
static_assert(initial.magic == FOREIGN_NCCL_MAGIC && ncclInProgress == FOREIGN_NCCL_IN_PROGRESS);
static_assert(offsetof(ncclConfig_t, magic) == offsetof(nccl_config, magic) &&
	      offsetof(ncclConfig_t, version) == offsetof(nccl_config, version) &&
	      offsetof(ncclConfig_t, blocking) == offsetof(nccl_config, blocking) &&
	      offsetof(ncclConfig_t, cgaClusterSize) == offsetof(nccl_config, cluster_size));
static_assert(ncclFloat32 == FOREIGN_NCCL_FLOAT32 && ncclSum == FOREIGN_NCCL_SUM);
#endif

} /* namespace theirs */

static_assert(CUDA_ERROR_OUT_OF_MEMORY == FOREIGN_OUT_OF_MEMORY);
static_assert(CUDA_ERROR_DEVICE_UNAVAILABLE == FOREIGN_BUSY &&
	      CUDA_ERROR_NO_DEVICE == FOREIGN_NO_DEVICE);
static_assert(CUDA_ERROR_NO_BINARY_FOR_GPU == FOREIGN_NO_BINARY);
static_assert(CUDA_ERROR_JIT_COMPILER_NOT_FOUND == FOREIGN_NO_COMPILER);
static_assert(CUDA_ERROR_JIT_COMPILATION_DISABLED == FOREIGN_NO_COMPILATION);
static_assert(CUDA_ERROR_OPERATING_SYSTEM == FOREIGN_SYSTEM &&
	      CUDA_ERROR_UNKNOWN == FOREIGN_UNKNOWN);
static_assert(CUDA_ERROR_COMPAT_NOT_SUPPORTED_ON_DEVICE == FOREIGN_COMPAT);
static_assert(CUDA_ERROR_SYSTEM_NOT_READY == FOREIGN_NOT_READY);
static_assert(CUDA_ERROR_SYSTEM_DRIVER_MISMATCH == FOREIGN_MISMATCH);
static_assert(CU_DEVICE_ATTRIBUTE_COMPUTE_CAPABILITY_MAJOR == FOREIGN_MAJOR);
static_assert(CU_DEVICE_ATTRIBUTE_INTEGRATED == FOREIGN_INTEGRATED);
static_assert(CU_DEVICE_ATTRIBUTE_COMPUTE_MODE == FOREIGN_COMPUTE_MODE);
static_assert(CU_COMPUTEMODE_PROHIBITED == FOREIGN_PROHIBITED);
static_assert(CU_COMPUTEMODE_EXCLUSIVE_PROCESS == FOREIGN_EXCLUSIVE);
static_assert(CU_STREAM_NON_BLOCKING == FOREIGN_NON_BLOCKING);
static_assert(CU_EVENT_DISABLE_TIMING == FOREIGN_DISABLE_TIMING);
static_assert(CUBLAS_DEFAULT_MATH == FOREIGN_FLOAT32 && CUBLAS_TF32_TENSOR_OP_MATH == FOREIGN_TF32);
static_assert(CUDA_R_16F == FOREIGN_FLOAT16);
static_assert(CUDA_R_32F == FOREIGN_REAL && CUDA_R_16BF == FOREIGN_BF16 && CUBLAS_COMPUTE_32F == FOREIGN_SUMS);
static_assert(CUBLAS_STATUS_NOT_SUPPORTED == FOREIGN_NOT_SUPPORTED);
static_assert(CUBLAS_COMPUTE_32F_FAST_TF32 == FOREIGN_SUMS_TF32);
static_assert(CUBLASLT_MATMUL_DESC_TRANSA == FOREIGN_LT_TRANSA);
static_assert(CUBLASLT_MATMUL_DESC_TRANSB == FOREIGN_LT_TRANSB);
static_assert(CUBLASLT_MATMUL_DESC_EPILOGUE == FOREIGN_LT_EPILOGUE);
static_assert(CUBLASLT_MATMUL_DESC_BIAS_POINTER == FOREIGN_LT_BIAS_POINTER);
static_assert(CUBLASLT_EPILOGUE_DEFAULT == FOREIGN_LT_PLAIN);
static_assert(CUBLASLT_EPILOGUE_BIAS == FOREIGN_LT_BIAS);
static_assert(CUBLASLT_EPILOGUE_RELU_BIAS == FOREIGN_LT_RELU_BIAS);
static_assert(CUBLASLT_MATMUL_PREF_MAX_WORKSPACE_BYTES == FOREIGN_LT_WORKSPACE);
static_assert(CUBLASLT_MATMUL_PREF_REDUCTION_SCHEME_MASK == FOREIGN_LT_REDUCTION);
static_assert(CUBLASLT_MATMUL_PREF_MIN_ALIGNMENT_A_BYTES == FOREIGN_LT_ALIGNMENT_A);
static_assert(CUBLASLT_MATMUL_PREF_MIN_ALIGNMENT_D_BYTES == FOREIGN_LT_ALIGNMENT_D);
static_assert(CUBLASLT_REDUCTION_SCHEME_COMPUTE_TYPE == FOREIGN_LT_REDUCE_IN_FLOAT32);
static_assert(sizeof(cublasLtMatmulHeuristicResult_t) == sizeof(foreign_heuristic) &&
	      offsetof(cublasLtMatmulHeuristicResult_t, algo) == 0 &&
	      offsetof(cublasLtMatmulHeuristicResult_t, state) == offsetof(foreign_heuristic, state));
static_assert(CUBLAS_MATH_DISALLOW_REDUCED_PRECISION_REDUCTION == FOREIGN_FULL_REDUCTION);
static_assert(CUBLAS_GEMM_DEFAULT == FOREIGN_ANY_ALGORITHM);
