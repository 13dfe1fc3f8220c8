/* The sparse samples of a batch on a GPU. */
#ifndef DSTRAIN_RUNTIME_MODEL_GPU_ROWS_H
#define DSTRAIN_RUNTIME_MODEL_GPU_ROWS_H

#include <stddef.h>

#include "runtime/gpu/calls.h"

struct error;
struct gpu;
struct sparse_row;

/* The caller sets `gpu`, and zeroes the rest. */
struct gpu_rows {
	struct gpu *gpu;
	struct device_rows resident;
	size_t rows, values; /* capacity */
	void *here, *device; /* start, index and value, one after the other */
};

/* Uploads the samples, growing the buffers if this batch has more values than any before. */
int gpu_rows_load(struct gpu_rows *rows, const struct sparse_row *from, size_t count,
		  struct error *err);
void gpu_rows_release(struct gpu_rows *rows);

#endif
