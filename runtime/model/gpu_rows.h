/* The sparse samples of a batch on a GPU. */
#ifndef DSTRAIN_RUNTIME_MODEL_GPU_ROWS_H
#define DSTRAIN_RUNTIME_MODEL_GPU_ROWS_H

#include <stddef.h>

#include "runtime/gpu/calls.h"

struct error;
struct gpu;
struct gpu_rows;
struct sparse_row;

struct gpu_rows *gpu_rows_new(struct gpu *gpu);
void gpu_rows_free(struct gpu_rows *rows); /* may be NULL */
/* Uploads the samples, growing the buffers if this batch has more values than any before. */
int gpu_rows_load(struct gpu_rows *rows, const struct sparse_row *from, size_t count,
		  struct error *err);
const struct device_rows *gpu_rows_device(const struct gpu_rows *rows);

#endif
