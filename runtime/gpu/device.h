/* Compute devices, selected by train.device. */
#ifndef DSTRAIN_RUNTIME_GPU_DEVICE_H
#define DSTRAIN_RUNTIME_GPU_DEVICE_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/config/registry.h"

struct error;
struct gpu;

#define DEVICE_BLAS_ADVICE                                                            \
	"install a cuBLAS release that supports this GPU and driver, or list one in " \
	"train.libraries"

struct device {
	struct entry entry;
	bool has_gpus, needs_gpus; /* uses GPUs if present; requires them on every host */
};

/* Fails unless this host has a GPU for each of its ranks. */
int device_require(size_t ranks_here, struct error *err);
/* True if this host has NVIDIA devices but the driver finds no usable GPU. */
bool device_fails(struct error *why);
/* After device_require has failed, explains why the host's GPUs stay unused. False if it has none.
 */
bool device_explain_cpu(size_t ranks_here, struct error *why);

/*
 * Returns the GPU for a local rank: its own number if no other run uses that GPU, otherwise a free
 * one that no other rank prefers. If there is none, returns its own number and sets *shared. With
 * `reserves`, the rank keeps the GPU until its process ends.
 */
size_t device_choose(size_t index, size_t ranks_here, bool reserves, bool *shared);
/* Makes the ranks of this run prefer other GPUs. Any thread may call it. */
void device_reject(size_t number);
size_t device_count_usable(void); /* GPUs that this run has not rejected */
/* Like device_choose, but ignores an earlier choice, and fails if no GPU is free and not rejected.
 */
bool device_choose_free(size_t *out, size_t index, size_t ranks_here, bool reserves);

/*
 * Describes a rank's GPU, as in "NVIDIA H200, tf32 matmul", followed by any performance warnings.
 * Caller frees.
 */
char *device_describe(const struct gpu *gpu, const char *precision, size_t ranks_here);

extern const struct registry devices;

#endif
