/*
 * First contact with a host's GPUs. It happens in child processes (`dstrain selftest`) with a
 * deadline, because a driver or library may hang, crash, or leave its process unusable.
 */
#ifndef DSTRAIN_RUNTIME_GPU_PROBE_H
#define DSTRAIN_RUNTIME_GPU_PROBE_H

#include <stdbool.h>

#include "lib/base/error.h"
#include "runtime/gpu/gpu.h"

struct json;

/* True if the user has turned the self-test off. */
bool gpu_probe_is_off(void);

/* Returns the usable GPUs, which are listed once per process. If there are none, *why has the
 * reason, of kind ERROR_KILLED if the driver has hung or crashed. */
const struct gpu_list *gpu_probe_list(struct error *why);

/* The libraries with which a GPU has passed the self-test. Zeroed is valid. */
struct gpu_verdict {
	char *blas;	       /* for gpu_use_blas; NULL: the built-in kernel */
	char *path;	       /* the file that `blas` resolves to */
	char *unusable;	       /* the first cuBLAS that cannot be initialised; NULL: none */
	struct error rejected; /* why the first cuBLAS that opened has failed; "": none did */
};

/*
 * Runs the self-test with each cuBLAS in turn, and then without one, until it passes. `request` is
 * described in cmd/internal/selftest.c. Fails if the GPU does not even work without cuBLAS.
 */
int gpu_probe_test(struct gpu_verdict *out, const struct json *request, struct error *err);
void gpu_verdict_release(struct gpu_verdict *verdict);

/*
 * The same, but remembers verdicts until the process ends, and returns NULL on failure. A process
 * keeps its context once it has used cuBLAS, so a second test would find a GPU in the compute mode
 * EXCLUSIVE_PROCESS busy.
 */
const struct gpu_verdict *gpu_probe_test_once(const struct json *request, struct error *err);

#endif
