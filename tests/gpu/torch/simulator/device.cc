#include "device.hh"

#include <cstring>
#include <dlfcn.h>
#include <execinfo.h>
#include <sstream>
#include <unistd.h>
#include <utility>
#include <vector>

#include "process.hh"

static constexpr int COMPUTE_CAPABILITY = 8;
static bool has_context[sim::MAX_DEVICES];
static thread_local int current_device;
static thread_local cudaError_t last_error;

/* Like CUDA, ignores everything from the first invalid entry on. */
static std::vector<int> visible_devices()
{
	const char *given = getenv("CUDA_VISIBLE_DEVICES");
	std::istringstream list(given ? given : "0,1,2,3,4,5,6,7");
	long count = std::min<long>(sim::setting("SIMGPU_COUNT", 2), sim::MAX_DEVICES);
	std::vector<int> devices;

	for (int index; list >> index && index >= 0 && index < count; list.ignore())
		devices.push_back(index);
	return devices;
}

int sim::use_device()
{
	static int contexts;
	Lock lock;

	if (has_context[current_device])
		return current_device;
	has_context[current_device] = true;
	count("contexts");
	if (++contexts > 1 && setting("SIMGPU_TRACE", 0)) {
		void *frames[16];

		fprintf(stderr, "simgpu: a further context, on device %d\n", current_device);
		backtrace_symbols_fd(frames, backtrace(frames, std::size(frames)), STDERR_FILENO);
	}
	return current_device;
}

int sim::physical_device(int device)
{
	return visible_devices().at(device);
}

size_t sim::device_bytes()
{
	return setting("SIMGPU_MIB", 8192) << 20;
}

cudaError_t sim::fail(cudaError_t error)
{
	last_error = error;
	return error;
}

cudaError_t cudaPeekAtLastError()
{
	return last_error;
}

cudaError_t cudaGetLastError()
{
	return std::exchange(last_error, cudaSuccess);
}

cudaError_t cudaGetDeviceCount(int *count)
{
	*count = visible_devices().size();
	return *count > 0 ? cudaSuccess : sim::fail(cudaErrorNoDevice);
}

cudaError_t cudaGetDevice(int *device)
{
	*device = current_device;
	return cudaSuccess;
}

cudaError_t cudaSetDevice(int device)
{
	if (device < 0 || device >= std::ssize(visible_devices()))
		return sim::fail(cudaErrorInvalidDevice);
	current_device = device;
	sim::use_device();
	return cudaSuccess;
}

cudaError_t cudaDriverGetVersion(int *version)
{
	*version = CUDART_VERSION;
	return cudaSuccess;
}

cudaError_t cudaRuntimeGetVersion(int *version)
{
	return cudaDriverGetVersion(version);
}

cudaError_t cudaDeviceCanAccessPeer(int *can, int, int)
{
	*can = 0;
	return cudaSuccess;
}

cudaError_t cudaDeviceGetPCIBusId(char *id, int size, int device)
{
	snprintf(id, size, "0000:%02x:00.0", sim::physical_device(device));
	return cudaSuccess;
}

cudaError_t cudaDeviceGetAttribute(int *value, cudaDeviceAttr attribute, int)
{
	*value = attribute == cudaDevAttrComputeCapabilityMajor ? COMPUTE_CAPABILITY : 0;
	return cudaSuccess;
}

cudaError_t cudaGetDeviceProperties(cudaDeviceProp *properties, int device)
{
	*properties = {};
	strcpy(properties->name, "Simulated GPU");
	properties->pciBusID = sim::physical_device(device);
	properties->uuid.bytes[0] = properties->pciBusID;
	properties->major = COMPUTE_CAPABILITY;
	properties->warpSize = 32;
	properties->multiProcessorCount = 108;
	properties->maxThreadsPerBlock = 1024;
	properties->maxThreadsPerMultiProcessor = 1024;
	properties->totalGlobalMem = sim::device_bytes();
	return cudaSuccess;
}

static cudaError_t unsupported()
{
	return cudaErrorNotSupported;
}

cudaError_t cudaGetDriverEntryPointByVersion(const char *name, void **function, unsigned,
					     unsigned long long,
					     cudaDriverEntryPointQueryResult *status)
{
	*function = dlsym(RTLD_DEFAULT, name);
	if (!*function)
		*function = (void *)unsupported;
	if (status)
		*status = cudaDriverEntryPointSuccess;
	return cudaSuccess;
}

/* PyTorch finds the driver's functions here, because this library's soname is libcuda.so.1. */
extern "C" int cuDevicePrimaryCtxGetState(int device, unsigned *flags, int *active)
{
	sim::Lock lock;

	*flags = 0;
	*active = has_context[device];
	return cudaSuccess;
}

extern "C" int cuCtxGetCurrent(void **context)
{
	sim::Lock lock;

	*context = has_context[current_device] ? &has_context[current_device] : nullptr;
	return cudaSuccess;
}

extern "C" int cuGetErrorString(int, const char **text)
{
	*text = "not simulated";
	return cudaSuccess;
}
