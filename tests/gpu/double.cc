/*
 * A test double of libcuda, libcublas and libnccl that computes on the CPU. It is one library under
 * three names, found through LD_LIBRARY_PATH like the real ones. This file has devices, memory and
 * kernel launches; stream.cc has streams, events and graphs; fault.cc injects failures. The kernels
 * are the PTX that dstrain ships, converted to C++ by tests/gpu/translate.
 *
 * The double is stricter than a GPU. New memory holds NaN. The process ends if the host touches
 * device memory (on CPUs with protection keys), if a kernel is given host memory or writes past an
 * allocation, or if the calling thread has no context or its process was forked after cuInit.
 *
 * GPU_NUMBER=N emulates N GPUs, and GPU_MEMORY=BYTES sets the memory size of each. GPU_COUNTS selects
 * the counting mode: see counts.cc. GPU_EXCLUSIVE=DIR selects the compute mode EXCLUSIVE_PROCESS,
 * with lock files in DIR. With GPU_INTEGRATED=1, the GPUs claim to use the host's memory.
 */
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <fcntl.h>
#include <map>
#include <string>
#include <sys/file.h>
#include <unistd.h>
#include <vector>

#include "runtime/gpu/foreign.h"
#include "tests/gpu/counts.hh"
#include "tests/gpu/double.hh"
#include "tests/gpu/driver.hh"
#include "tests/gpu/grid.hh"
#include "tests/gpu/memory.hh"
#include "tests/gpu/ptx.hh"

void double_fail(const char *what, const std::string &subject)
{
	fprintf(stderr, "gpu: %s: %s\n", what, subject.c_str());
	_exit(99);
}

std::recursive_mutex driver_lock;
static thread_local bool has_context;
static pid_t begun; /* the process that called cuInit */

guard::guard(const char *call) : held(driver_lock)
{
	if (begun != getpid())
		double_fail("no cuInit since the process was forked", call);
	if (!has_context)
		double_fail("the thread has no context", call);
}

void ptx_fail(const char *what, const char *kernel)
{
	double_fail(what, kernel);
}

/* The GPUs of CUDA_VISIBLE_DEVICES, up to the first invalid entry. A process sees one instance of
 * a GPU that is divided (MIG), whatever the list. */
static int count_devices()
{
	const char *number = getenv("GPU_NUMBER"), *visible = getenv("CUDA_VISIBLE_DEVICES");
	int all = number ? atoi(number) : 1, count = 0;

	for (const char *at = visible; at; at = strchr(at, ',') ? strchr(at, ',') + 1 : nullptr) {
		char *end;
		long wanted = strtol(at, &end, 10);

		if (strncmp(at, "MIG-", 4) == 0)
			return 1;
		if (strncmp(at, "GPU-", 4) != 0 && (end == at || wanted < 0 || wanted >= all))
			break;
		count++;
	}
	return visible ? count : all;
}

static std::string instance; /* " MIG-UUID", which only cuInit reads; or empty */

PUBLIC int cuInit(unsigned)
{
	ENTER();
	std::lock_guard<std::recursive_mutex> held(driver_lock);

	if (begun)
		return begun == getpid() ? SUCCESS : NOT_INITIALIZED;
	if (count_devices() == 0)
		return NO_DEVICE;
	const char *visible = getenv("CUDA_VISIBLE_DEVICES");
	if (visible && strncmp(visible, "MIG-", 4) == 0)
		instance = " " + std::string(visible, strcspn(visible, ","));
	begun = getpid();
	memory_begin();
	return SUCCESS;
}

PUBLIC int cuDeviceGetCount(int *count)
{
	ENTER();
	*count = count_devices();
	return begun ? SUCCESS : NOT_INITIALIZED;
}

PUBLIC int cuDeviceGet(int *device, int i)
{
	ENTER();
	*device = i;
	return i >= 0 && i < count_devices() ? SUCCESS : INVALID_DEVICE;
}

/* GPU_OLD=1: the first GPU is one of 2013. GPU_MAJOR sets the compute capability of the others. */
PUBLIC int cuDeviceGetAttribute(int *value, int attribute, int device)
{
	ENTER();
	if (attribute == FOREIGN_INTEGRATED) {
		*value = getenv("GPU_INTEGRATED") != nullptr;
		return SUCCESS;
	}
	if (attribute != FOREIGN_MAJOR && attribute != FOREIGN_COMPUTE_MODE)
		return INVALID_VALUE;
	int major = getenv("GPU_MAJOR") ? atoi(getenv("GPU_MAJOR")) : 9;
	int mode = getenv("GPU_EXCLUSIVE") ? FOREIGN_EXCLUSIVE : 0;

	*value = attribute == FOREIGN_COMPUTE_MODE ? mode : getenv("GPU_OLD") && device == 0 ? 3 : major;
	return SUCCESS;
}

/* Depends on the device's entry in CUDA_VISIBLE_DEVICES, not on its position there. */
PUBLIC int cuDeviceGetUuid(CUuuid_st *uuid, int device)
{
	ENTER();
	const char *entry = getenv("CUDA_VISIBLE_DEVICES");

	if (device < 0 || device >= count_devices())
		return INVALID_DEVICE;
	for (int i = 0; entry && i < device; i++)
		entry = strchr(entry, ',') + 1;
	strncpy((char *)uuid,
		(entry ? std::string(entry, strcspn(entry, ",")) : std::to_string(device)).c_str(), 15);
	((char *)uuid)[15] = 0;
	return SUCCESS;
}

PUBLIC int cuDeviceGetName(char *name, int bytes, int)
{
	ENTER();
	snprintf(name, (size_t)bytes, "test double%s", instance.c_str());
	return SUCCESS;
}

/* A process keeps its GPU until it ends, because the CUDA runtime in cuBLAS retains the context. */
static bool acquire_device(int device)
{
	static std::map<int, int> locks;
	std::lock_guard<std::recursive_mutex> held(driver_lock);
	const char *directory = getenv("GPU_EXCLUSIVE");

	if (directory && !locks.count(device))
		locks[device] = open((std::string(directory) + "/gpu" + std::to_string(device)).c_str(),
				     O_CREAT | O_RDWR | O_CLOEXEC, 0600);
	return !directory || flock(locks[device], LOCK_EX | LOCK_NB) == 0;
}

PUBLIC int cuDevicePrimaryCtxRetain(void **context, int device)
{
	ENTER();
	if (!acquire_device(device))
		return FOREIGN_BUSY;
	fault_select(device);
	*context = &begun;
	return SUCCESS;
}

PUBLIC int cuCtxGetCurrent(void **context)
{
	ENTER();
	*context = has_context ? &begun : nullptr;
	return SUCCESS;
}

PUBLIC int cuCtxSetCurrent(void *context)
{
	ENTER();
	has_context = context != nullptr;
	return SUCCESS;
}

PUBLIC int cuGetErrorString(int status, const char **text)
{
	static const std::map<int, const char *> texts = {
		{ INVALID_VALUE, "invalid argument" },
		{ OUT_OF_MEMORY, "out of memory" },
		{ NO_DEVICE, "no CUDA-capable device is detected" },
		{ ILLEGAL_ADDRESS, "an illegal memory access was encountered" },
		{ CAPTURED, "operation not permitted when stream is capturing" },
		{ INVALIDATED, "operation failed due to a previous error during capture" },
		{ UNKNOWN, "unknown error" },
	};

	*text = texts.count(status) ? texts.at(status) : nullptr;
	return *text ? SUCCESS : INVALID_VALUE;
}

PUBLIC int cuMemAlloc_v2(uint64_t *out, size_t bytes)
{
	ENTER();
	guard held;

	if (breaks_capture())
		return CAPTURED;
	*out = (uint64_t)memory_take(bytes);
	return *out ? SUCCESS : OUT_OF_MEMORY;
}

PUBLIC int cuMemFree_v2(uint64_t at)
{
	ENTER();
	guard held;

	if (breaks_capture())
		return CAPTURED;
	if (int status = streams_finish())
		return status;
	return memory_drop((char *)at) ? SUCCESS : INVALID_VALUE;
}

PUBLIC int cuMemGetInfo_v2(size_t *available, size_t *total)
{
	ENTER();
	guard held;

	*total = memory_size();
	*available = memory_available();
	return SUCCESS;
}

static thread_local int host_arrays; /* page-locked allocations */

PUBLIC int cuMemHostAlloc(void **out, size_t bytes, unsigned)
{
	ENTER();
	guard held;
	size_t room = (bytes + 4095) / 4096 * 4096;

	if (breaks_capture())
		return CAPTURED;
	*out = double_plants("touch") ? memory_take(bytes) : aligned_alloc(4096, room);
	if (!*out)
		return OUT_OF_MEMORY;
	if (!is_device(*out))
		memset(*out, 0xff, room);
	host_arrays++;
	return SUCCESS;
}

PUBLIC int cuMemFreeHost(void *at)
{
	ENTER();
	guard held;

	if (breaks_capture())
		return CAPTURED;
	host_arrays--;
	free(at);
	return SUCCESS;
}

PUBLIC int cuDevicePrimaryCtxRelease_v2(int)
{
	ENTER();
	if (host_arrays > 0 && !fault_injected())
		double_fail("host memory is still page-locked", std::to_string(host_arrays));
	return SUCCESS;
}

PUBLIC int cuMemcpyHtoDAsync_v2(uint64_t to, const void *from, size_t bytes, CUstream_st *stream)
{
	ENTER();
	guard held;

	if (!is_device(to) || is_device(from))
		return INVALID_VALUE;
	return stream_add(stream, [=] {
		if (!counts_event("upload", bytes))
			memcpy((void *)to, from, bytes);
	});
}

PUBLIC int cuMemcpyDtoHAsync_v2(void *to, uint64_t from, size_t bytes, CUstream_st *stream)
{
	ENTER(std::to_string(bytes));
	guard held;

	if (is_device(to) || !is_device(from))
		return INVALID_VALUE;
	return stream_add(stream, [=] {
		counts_event("download", bytes);
		memcpy(to, (const void *)from, bytes);
	});
}

PUBLIC int cuMemcpyDtoDAsync_v2(uint64_t to, uint64_t from, size_t bytes, CUstream_st *stream)
{
	ENTER();
	guard held;

	if (!is_device(to) || !is_device(from))
		return INVALID_VALUE;
	return stream_add(stream, [=] {
		if (!counts_event("copy", 2 * bytes))
			memmove((void *)to, (const void *)from, bytes);
	});
}

PUBLIC int cuMemsetD8Async(uint64_t at, unsigned char value, size_t bytes, CUstream_st *stream)
{
	ENTER();
	guard held;

	if (!is_device(at))
		return INVALID_VALUE;
	return stream_add(stream, [=] {
		if (!counts_event("fill", bytes))
			memset((void *)at, value, bytes);
	});
}

/* The kernels were translated when the double was built, so the image must be the same. */
PUBLIC int cuModuleLoadData(void **out, const void *image)
{
	ENTER();
	if (strcmp((const char *)image, ptx_image) != 0)
		double_fail("the program has other kernels than the double", "rebuild both");
	*out = (void *)ptx_kernels;
	return SUCCESS;
}

PUBLIC int cuModuleUnload(void *)
{
	ENTER();
	return SUCCESS;
}

PUBLIC int cuModuleGetFunction(void **out, void *, const char *name)
{
	ENTER();
	for (const ptx_kernel *found = ptx_kernels; found->name; found++)
		if (strcmp(found->name, name) == 0) {
			*out = (void *)found;
			return SUCCESS;
		}
	return NOT_FOUND;
}

PUBLIC int cuLaunchKernel(void *function, unsigned gx, unsigned gy, unsigned gz, unsigned bx,
			  unsigned by, unsigned bz, unsigned, CUstream_st *stream, void **params,
			  void **)
{
	ENTER(((const ptx_kernel *)function)->name);
	guard held;
	const ptx_kernel *called = (const ptx_kernel *)function;
	std::vector<char> call((char *)params[0], (char *)params[0] + called->bytes);

	if (!gx || !gy || !gz || gy > 65535 || gz > 65535 || !bx || (size_t)bx * by * bz > 1024)
		return INVALID_VALUE;
	counts_kernel({ called->name, { gx, gy, gz }, { bx, by, bz }, called->run, call });
	return double_launch(stream, called->name, {}, [=] {
		const char *problem =
			grid_run({ gx, gy, gz }, { bx, by, bz }, called->run, call.data());

		if (problem)
			double_fail(problem, called->name);
	});
}
