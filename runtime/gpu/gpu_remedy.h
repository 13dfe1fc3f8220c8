/* Advice for NVIDIA driver errors. */
#ifndef DSTRAIN_RUNTIME_GPU_REMEDY_H
#define DSTRAIN_RUNTIME_GPU_REMEDY_H

/* Returns text to append to the driver's message, such as "; unset CUDA_DISABLE_PTX_JIT", or "". */
const char *gpu_remedy(int status);

#endif
