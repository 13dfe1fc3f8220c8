/* Compute devices, selected by train.device. */
#ifndef DSTRAIN_RUNTIME_GPU_DEVICE_H
#define DSTRAIN_RUNTIME_GPU_DEVICE_H

#include <stddef.h>

#include "lib/config/opt.h"
#include "lib/config/registry.h"
#include "runtime/gpu/gpu.h"

struct buf;
struct error;

struct device_env {
	size_t index, ranks_here; /* local rank, and number of ranks on this host */
	enum gpu_precision precision;
	const struct opt_texts *libraries; /* paths of NVIDIA libraries, for hosts that lack them */
};

struct device {
	struct entry entry;
	bool has_gpus, needs_gpus; /* uses GPUs if present; requires them on every host */
	/* Checks whether this host has enough devices for its ranks. */
	int (*fits)(size_t ranks_here, struct error *err);
	/* Sets *out to the rank's GPU, or to NULL for the CPU. */
	int (*open)(struct gpu **out, const struct device_env *env, struct error *err);
};

/* Describes this host's first GPU and its NCCL, as in "NVIDIA H200; NCCL 2.28.9"; "" without a GPU.
 * Caller frees. */
char *device_find(size_t *count);

/* True if this host has NVIDIA devices but the driver finds no usable GPU. */
bool device_fails(struct error *why);

/*
 * Describes a rank's GPU, as in "NVIDIA H200, tf32 matmul", followed by any performance warnings;
 * "" for the CPU. Caller frees.
 */
char *device_describe(const struct gpu *gpu, const char *precision, size_t ranks_here);

/* Appends a warning if the rank falls back to the CPU although its host has GPUs. */
void device_note(const struct device *device, const struct gpu *gpu, size_t ranks_here,
		 struct buf *notes);

extern const struct registry devices;

#endif
