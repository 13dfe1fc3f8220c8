/* One GPU, through the driver and cuBLAS of this host. */
#include "runtime/gpu/gpu.h"

#include <stdio.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/system/file.h"
#include "lib/system/library.h"
#include "runtime/gpu/foreign.h"
#include "runtime/gpu/gpu_blas.h"
#include "runtime/gpu/gpu_instances.h"
#include "runtime/gpu/gpu_library.h"
#include "runtime/gpu/gpu_watch.h"
#include "runtime/gpu/image.h"

struct gpu {
	DRIVER_CALLS(LIBRARY_POINTER)
	struct CUstream_st *stream[GPU_STREAMS];
	void *context, *module, *kernel[GPU_KERNEL_COUNT];
	struct gpu_blas *blas; /* NULL: GEMMs use the built-in kernel */
	void *workspace;
	enum gpu_precision precision; /* requested, and supported by the GPU */
	char name[GPU_NAME];
	void **pageable; /* results of gpu_host_alloc that are not page-locked */
	size_t pageable_count;
	int device;
	int problem; /* first failure; 0: none */
};

#define CALL(name, arguments) { #name, offsetof(struct gpu, name) },
static const struct library_call driver_calls[] = { DRIVER_CALLS(CALL){ 0 } };

#define KERNEL_NAME(name, type) "gpu_" #name,
static const char *const kernel_names[] = { GPU_KERNELS(KERNEL_NAME) };

static const char *text_of(const struct gpu *gpu, int status)
{
	const char *text = NULL;

	return gpu->cuGetErrorString(status, &text) == 0 && text ? text : "unknown error";
}

/* Returns text to append to the driver's message, such as "; unset CUDA_DISABLE_PTX_JIT", or "". */
static const char *gpu_remedy(int status)
{
	switch (status) {
	case FOREIGN_BUSY:
		return "; another process has exclusive use of the GPU, or its compute mode is "
		       "Prohibited: check nvidia-smi";
	case FOREIGN_NO_DEVICE:
		return getenv("CUDA_VISIBLE_DEVICES") ? "; check CUDA_VISIBLE_DEVICES" : "";
	case FOREIGN_NO_BINARY: return "; dstrain needs compute capability 6.0 or higher";
	case FOREIGN_NO_COMPILER:
		return "; in a container, also mount the driver's libnvidia-ptxjitcompiler.so.1";
	case FOREIGN_NO_COMPILATION: return "; unset CUDA_DISABLE_PTX_JIT";
	case FOREIGN_NOT_READY: return "; start nvidia-fabricmanager on the host";
	case FOREIGN_MISMATCH: return "; the driver was updated, so reboot the host";
	case FOREIGN_COMPAT:
		return "; use the host's libcuda.so.1, not the one from the cuda-compat package";
	case FOREIGN_SYSTEM:
	case FOREIGN_UNKNOWN:
		return file_exists("/dev/nvidia-uvm")
			       ? ""
			       : "; /dev/nvidia-uvm is missing: run `nvidia-modprobe -u` on the "
				 "host, and pass the device to any container";
	default: return "";
	}
}

/* Counts the GPUs that can run the kernels, and sets gpu->device to the one with this number. */
static int find_device(struct gpu *gpu, int number)
{
	enum { LEAST_MAJOR = 6 }; /* compute capability, for which the kernels are compiled */
	int all = 0, found = 0;

	if (gpu->cuDeviceGetCount(&all))
		return 0;
	for (int i = 0; i < all; i++) {
		int device, major, mode;

		if (gpu->cuDeviceGet(&device, i) ||
		    gpu->cuDeviceGetAttribute(&major, FOREIGN_MAJOR, device) ||
		    gpu->cuDeviceGetAttribute(&mode, FOREIGN_COMPUTE_MODE, device) ||
		    major < LEAST_MAJOR || mode == FOREIGN_PROHIBITED)
			continue;
		if (found++ == number)
			gpu->device = device;
	}
	return found;
}

static enum error_kind kind_of(int status)
{
	return status == FOREIGN_OUT_OF_MEMORY ? ERROR_GPU_FULL : ERROR_OWN;
}

/* Returns the number of GPUs. */
static int open_driver(struct gpu *gpu, int number, struct error *err)
{
	static const char *const names[] = { GPU_DRIVER, NULL };
	void *library = library_open(names);
	const char *missing;
	int status, count;

	if (!library && !library_possible())
		return error_set(err,
				 "this dstrain binary is statically linked and cannot use GPUs");
	if (!library)
		return error_set(err, "no NVIDIA driver: libcuda.so.1 not found");
	if (!library_find(gpu, library, driver_calls, &missing))
		return error_set(err, "the NVIDIA driver is too old: symbol '%s' not found",
				 missing);
	status = gpu_instances_init(gpu->cuInit, (size_t)number);
	if (status)
		return error_as(err, kind_of(status), "the NVIDIA driver found no GPU: %s%s",
				text_of(gpu, status), gpu_remedy(status));
	count = find_device(gpu, gpu_instances() ? 0 : number);
	if (count == 0)
		return error_set(err, "the NVIDIA driver found no usable GPU with compute "
				      "capability 6.0 or higher");
	return gpu_instances() ? (int)gpu_instances() : count;
}

int gpu_list(struct gpu_list *out, struct error *err)
{
	struct gpu gpu = { 0 };
	/* Initialising the driver would tie this process to one MIG instance. */
	int count = gpu_instances() ? (int)gpu_instances() : open_driver(&gpu, 0, err);

	*out = (struct gpu_list){ .name = "MIG instance" };
	if (count < 0)
		return -1;
	if (!gpu_instances())
		gpu.cuDeviceGetName(out->name, GPU_NAME, gpu.device);
	for (; out->count < (size_t)count && out->count < GPU_MOST; out->count++) {
		unsigned char bytes[16] = { (unsigned char)out->count };
		char *id = out->ids[out->count];
		int mode = 0;

		if (gpu_instances_name(id, GPU_NAME, out->count))
			continue;
		find_device(&gpu, (int)out->count);
		gpu.cuDeviceGetAttribute(&mode, FOREIGN_COMPUTE_MODE, gpu.device);
		out->exclusive |= mode == FOREIGN_EXCLUSIVE;
		gpu.cuDeviceGetUuid((struct CUuuid_st *)bytes, gpu.device);
		for (size_t i = 0; i < sizeof(bytes); i++)
			snprintf(id + 2 * i, 3, "%02x", bytes[i]);
	}
	return 0;
}

/* Keeps the first failure, as later ones follow from it. */
void gpu_note(struct gpu *gpu, int status)
{
	if (gpu->problem == 0)
		gpu->problem = status;
}

bool gpu_has_failed(const struct gpu *gpu)
{
	return gpu->problem != 0;
}

int gpu_swap_failure(struct gpu *gpu, int failure)
{
	int previous = gpu->problem;

	gpu->problem = failure;
	return previous;
}

/* Offsets cuBLAS status codes, which overlap with the driver's. */
enum { BLAS_FAILURES = 1 << 20 };

void gpu_note_blas(struct gpu *gpu, int status)
{
	gpu_note(gpu, status ? BLAS_FAILURES + status : 0);
}

int gpu_check(struct gpu *gpu, struct error *err)
{
	if (gpu->problem == 0)
		return 0;
	if (gpu->problem > BLAS_FAILURES)
		error_set(err, "cuBLAS failed with status %d", gpu->problem - BLAS_FAILURES);
	else
		error_as(err, kind_of(gpu->problem), "%s%s", text_of(gpu, gpu->problem),
			 gpu_remedy(gpu->problem));
	return error_prefix(err, "GPU %d (%s)", gpu->device, gpu->name);
}

void gpu_fail(struct gpu *gpu)
{
	gpu_note(gpu, FOREIGN_OUT_OF_MEMORY);
}

bool gpu_use_blas(struct gpu *gpu, const char *file)
{
	gpu_blas_free(gpu->blas);
	gpu->blas = gpu_blas_new(gpu, gpu_library_open(file), gpu->precision);
	return gpu->blas != NULL;
}

static int prepare_blas(struct gpu *gpu, struct error *err)
{
	enum { AMPERE = 8 }; /* the first compute capability with TF32 and bfloat16 */
	int major = 0;

	gpu_note(gpu, gpu->cuDeviceGetAttribute(&major, FOREIGN_MAJOR, gpu->device));
	if (major < AMPERE)
		gpu->precision = GPU_FLOAT32;
	return gpu_alloc(gpu, &gpu->workspace, GPU_WORKSPACE, err);
}

static int open_device(struct gpu *gpu, int number, struct error *err)
{
	int count = open_driver(gpu, number, err);

	if (count < 0)
		return -1;
	if (number >= count)
		return error_set(err, "GPU %d does not exist: this host's GPU count is %d", number,
				 count);
	gpu_watch_select(number);
	gpu_note(gpu, gpu->cuDeviceGetName(gpu->name, sizeof(gpu->name), gpu->device));
	gpu_note(gpu, GPU_WATCH(gpu->cuDevicePrimaryCtxRetain(&gpu->context, gpu->device)));
	if (gpu->problem == 0)
		gpu_note(gpu, gpu->cuCtxSetCurrent(gpu->context));
	for (int i = 0; i < GPU_STREAMS && gpu->problem == 0; i++)
		gpu_note(gpu, gpu->cuStreamCreate(&gpu->stream[i], FOREIGN_NON_BLOCKING));
	if (gpu->problem == 0)
		gpu_note(gpu, GPU_WATCH(gpu->cuModuleLoadData(&gpu->module, gpu_image)));
	for (int i = 0; i < GPU_KERNEL_COUNT && gpu->problem == 0; i++)
		gpu_note(gpu,
			 gpu->cuModuleGetFunction(&gpu->kernel[i], gpu->module, kernel_names[i]));
	if (gpu->problem == 0 && prepare_blas(gpu, err) < 0)
		return -1;
	return gpu_check(gpu, err);
}

int gpu_open_builtin(struct gpu **out, int number, enum gpu_precision precision, struct error *err)
{
	struct gpu *gpu = xcalloc(1, sizeof(*gpu));

	gpu->precision = precision;
	if (open_device(gpu, number, err) < 0) {
		gpu_close(gpu);
		return -1;
	}
	*out = gpu;
	return 0;
}

int gpu_open(struct gpu **out, int number, enum gpu_precision precision, struct error *err)
{
	struct gpu_libraries found;
	struct gpu *gpu;

	if (gpu_open_builtin(&gpu, number, precision, err) < 0)
		return -1;
	found = gpu_libraries_find(GPU_CUBLAS);
	for (size_t i = 0; i < found.count && !gpu->blas; i++)
		gpu_use_blas(gpu, found.files[i]);
	gpu_libraries_release(&found);
	if (gpu_check(gpu, err) < 0) {
		gpu_close(gpu);
		return -1;
	}
	*out = gpu;
	return 0;
}

void gpu_close(struct gpu *gpu)
{
	if (!gpu)
		return;
	gpu_blas_free(gpu->blas);
	gpu_free(gpu, gpu->workspace);
	if (gpu->module)
		GPU_WATCH(gpu->cuModuleUnload(gpu->module));
	for (int i = 0; i < GPU_STREAMS; i++)
		if (gpu->stream[i])
			gpu->cuStreamDestroy_v2(gpu->stream[i]);
	if (gpu->context)
		GPU_WATCH(gpu->cuDevicePrimaryCtxRelease_v2(gpu->device));
	free(gpu->pageable);
	free(gpu);
}

const char *gpu_name(const struct gpu *gpu)
{
	return gpu->name;
}

bool gpu_has_blas(const struct gpu *gpu)
{
	return gpu->blas != NULL;
}

struct gpu_blas *gpu_blas(const struct gpu *gpu)
{
	return gpu->blas;
}

enum gpu_precision gpu_precision(const struct gpu *gpu)
{
	return gpu->blas ? gpu->precision : GPU_FLOAT32;
}

void *gpu_workspace(const struct gpu *gpu)
{
	return gpu->workspace;
}

bool gpu_is_integrated(struct gpu *gpu)
{
	int value;

	return gpu->cuDeviceGetAttribute(&value, FOREIGN_INTEGRATED, gpu->device) == 0 && value;
}

size_t gpu_free_bytes(struct gpu *gpu)
{
	size_t available, total;

	return gpu->cuMemGetInfo_v2(&available, &total) == 0 ? available : 0;
}

int gpu_alloc(struct gpu *gpu, void **out, size_t bytes, struct error *err)
{
	uint64_t at = 0;
	int status = GPU_WATCH(gpu->cuMemAlloc_v2(&at, bytes ? bytes : 1));

	if (status == FOREIGN_OUT_OF_MEMORY) {
		error_as(err, ERROR_GPU_FULL, "out of memory allocating %zu bytes", bytes);
		return error_prefix(err, "GPU %d (%s)", gpu->device, gpu->name);
	}
	if (status) { /* of earlier work */
		gpu_note(gpu, status);
		return gpu_check(gpu, err);
	}
	*out = (void *)(uintptr_t)at;
	return 0;
}

static uint64_t there(const void *memory)
{
	return (uint64_t)(uintptr_t)memory;
}

void gpu_free(struct gpu *gpu, void *memory)
{
	if (memory)
		gpu_note(gpu, GPU_WATCH(gpu->cuMemFree_v2(there(memory))));
}

void *gpu_host_alloc(struct gpu *gpu, size_t bytes)
{
	void *memory;

	if (GPU_WATCH(gpu->cuMemHostAlloc(&memory, bytes ? bytes : 1, 0)) == 0)
		return memory;
	/* Some systems, such as WSL 2, limit locked memory. Copies then block, but still work. */
	memory = xaligned(bytes ? bytes : 1);
	gpu->pageable = xrealloc(gpu->pageable, gpu->pageable_count + 1, sizeof(*gpu->pageable));
	return gpu->pageable[gpu->pageable_count++] = memory;
}

void gpu_host_free(struct gpu *gpu, void *memory)
{
	if (!memory)
		return;
	for (size_t i = 0; i < gpu->pageable_count; i++) {
		if (gpu->pageable[i] == memory) {
			gpu->pageable[i] = gpu->pageable[--gpu->pageable_count];
			free(memory);
			return;
		}
	}
	gpu_note(gpu, GPU_WATCH(gpu->cuMemFreeHost(memory)));
}

void gpu_up(struct gpu *gpu, enum gpu_stream stream, void *to, const void *from, size_t bytes)
{
	if (bytes)
		gpu_note(gpu, GPU_WATCH(gpu->cuMemcpyHtoDAsync_v2(there(to), from, bytes,
								  gpu->stream[stream])));
}

void gpu_down(struct gpu *gpu, enum gpu_stream stream, void *to, const void *from, size_t bytes)
{
	if (bytes)
		gpu_note(gpu, GPU_WATCH(gpu->cuMemcpyDtoHAsync_v2(to, there(from), bytes,
								  gpu->stream[stream])));
}

void gpu_copy(struct gpu *gpu, void *to, const void *from, size_t bytes)
{
	if (bytes && to != from)
		gpu_note(gpu, GPU_WATCH(gpu->cuMemcpyDtoDAsync_v2(there(to), there(from), bytes,
								  gpu->stream[GPU_COMPUTE])));
}

void gpu_clear(struct gpu *gpu, void *at, size_t bytes)
{
	if (bytes)
		gpu_note(gpu, GPU_WATCH(gpu->cuMemsetD8Async(there(at), 0, bytes,
							     gpu->stream[GPU_COMPUTE])));
}

void gpu_launch(struct gpu *gpu, enum gpu_kernel kernel, const uint32_t grid[3], uint32_t threads,
		const void *call)
{
	void *parameters[] = { (void *)(uintptr_t)call };

	if (gpu_has_failed(gpu))
		return;
	if (grid[0] == 0 || grid[1] == 0)
		return; /* a batch without samples, which the driver refuses */
	gpu_note(gpu, GPU_WATCH(gpu->cuLaunchKernel(gpu->kernel[kernel], grid[0], grid[1], grid[2],
						    threads, 1, 1, 0, gpu->stream[GPU_COMPUTE],
						    parameters, NULL)));
}

void gpu_launch_warps(struct gpu *gpu, enum gpu_kernel kernel, uint64_t count, const void *call)
{
	enum { WARP = 32 };

	gpu_launch_each(gpu, kernel, count * WARP, call);
}

void gpu_launch_each(struct gpu *gpu, enum gpu_kernel kernel, uint64_t count, const void *call)
{
	enum { THREADS = 256, BLOCKS = 2048 };
	uint64_t blocks = (count + THREADS - 1) / THREADS;
	uint32_t grid[] = { (uint32_t)(blocks < BLOCKS ? blocks : BLOCKS), 1, 1 };

	gpu_launch(gpu, kernel, grid, THREADS, call);
}

struct CUevent_st *gpu_event_new(struct gpu *gpu)
{
	struct CUevent_st *event = NULL;

	gpu_note(gpu, gpu->cuEventCreate(&event, FOREIGN_DISABLE_TIMING));
	return event;
}

void gpu_event_free(struct gpu *gpu, struct CUevent_st *event)
{
	if (event)
		gpu_note(gpu, gpu->cuEventDestroy_v2(event));
}

void gpu_record(struct gpu *gpu, enum gpu_stream stream, struct CUevent_st *event)
{
	gpu_note(gpu, GPU_WATCH(gpu->cuEventRecord(event, gpu->stream[stream])));
}

void gpu_after(struct gpu *gpu, enum gpu_stream stream, struct CUevent_st *event)
{
	gpu_note(gpu, GPU_WATCH(gpu->cuStreamWaitEvent(gpu->stream[stream], event, 0)));
}

void gpu_until(struct gpu *gpu, struct CUevent_st *event)
{
	gpu_note(gpu, GPU_WATCH(gpu->cuEventSynchronize(event)));
}

void gpu_wait(struct gpu *gpu, enum gpu_stream stream)
{
	gpu_note(gpu, GPU_WATCH(gpu->cuStreamSynchronize(gpu->stream[stream])));
}

struct CUstream_st *gpu_stream(const struct gpu *gpu, enum gpu_stream stream)
{
	return gpu->stream[stream];
}
