/* The frozen base of a model on a GPU; see base.h. Its matrices keep their stored type. */
#ifndef DSTRAIN_RUNTIME_MODEL_GPU_BASE_H
#define DSTRAIN_RUNTIME_MODEL_GPU_BASE_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct gpu;
struct gpu_gemm;
struct model;
struct safetensors;
struct stored;

enum { GPU_PANEL_BYTES = 32 << 20 };

/* Estimates the device memory for the model's base, whose tensors are in `file`. */
size_t gpu_base_bytes(const struct model *model, const struct safetensors *file, bool int8);
/* Copies the base to the model's GPU. Required once, after base_attach and base_quantise. Matrices
 * that cuBLAS cannot read are converted as they are used, about `panel_bytes` at a time. */
int gpu_base_upload(struct model *model, size_t panel_bytes, struct error *err);

/* gpu_gemm with a matrix of layer_call.stored as B, whose shape is [outputs][inputs] however it is
 * stored. A must not be transposed. */
void gpu_base_gemm(struct gpu *gpu, const struct stored *matrix, const struct gpu_gemm *gemm);
/* Copies the rows numbered by `tokens` from any matrix in device memory to `out`. */
void gpu_base_gather(struct gpu *gpu, const struct stored *matrix, const float *tokens,
		     size_t count, float *out);

#endif
