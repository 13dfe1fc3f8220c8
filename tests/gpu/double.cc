/*
 * A GPU played by the processor: the functions of libcuda and libcublas that dstrain calls, for tests.
 * One library under two names, found through LD_LIBRARY_PATH as the real ones are.
 *
 * It is stricter than a GPU. Work in a stream runs only when somebody waits for it (GPU_ORDER=late, the
 * default), at random moments (a seed), or at once (now), so that a missing wait reads old numbers every
 * time. New memory is NaN. Touching device memory from the host ends the process, if the processor has
 * protection keys, and so does a kernel that is given host memory, or writes behind an allocation, and
 * a call of a thread without a context, or of a process that was forked after cuInit.
 * GPU_COUNTS=1 prints the number of launches, copies and waits at the end, GPU_NUMBER=N plays N GPUs. With
 * GPU_PLANT=wait no stream waits for another, with GPU_PLANT=touch the host gets memory of the device, with
 * GPU_PLANT=barrier no thread of a block waits for the others, with GPU_PLANT=fetch large copies to the host
 * fail, with GPU_PLANT=lock no host memory can be locked.
 */
#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <deque>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <sys/mman.h>
#include <unistd.h>
#include <vector>

#include "runtime/gpu/calls.h"
#include "runtime/gpu/foreign.h"
#include "tests/gpu/double.hh"
#include "tests/gpu/grid.hh"
#include "tests/gpu/memory.hh"

enum { /* of CUresult */
	SUCCESS = 0, INVALID_VALUE = 1, OUT_OF_MEMORY = 2, NOT_INITIALIZED = 3, NO_DEVICE = 100, INVALID_DEVICE = 101,
	NOT_FOUND = 500, ILLEGAL_ADDRESS = 700, CAPTURED = 900,
	INVALIDATED = 901
};

void double_fail(const char *what, const std::string &subject)
{
	fprintf(stderr, "gpu: %s: %s\n", what, subject.c_str());
	_exit(99);
}

static std::recursive_mutex lock;
static thread_local bool has_context;
static pid_t begun; /* the process that called cuInit */

/* Held by all calls that need a context. */
struct guard {
	std::lock_guard<std::recursive_mutex> held;

	explicit guard(std::recursive_mutex &of, const char *call = __builtin_FUNCTION()) : held(of)
	{
		if (begun != getpid())
			double_fail("no cuInit since the process was forked", call);
		if (!has_context)
			double_fail("the thread has no context", call);
	}
};

bool double_plants(const char *mistake)
{
	const char *planted = getenv("GPU_PLANT");

	return planted && strcmp(planted, mistake) == 0;
}

/* Streams: their work runs when somebody waits for it. */

struct CUstream_st {
	std::deque<std::function<void()>> work;
	std::vector<std::function<void()>> *capture = nullptr; /* a graph that is recorded */
	bool broken = false;				       /* it cannot be finished */
	uint64_t added = 0, done = 0;
};
struct CUevent_st {
	CUstream_st *stream = nullptr;
	uint64_t at = 0;
};
static std::vector<CUstream_st *> streams;
static struct {
	unsigned launches, graphs, copies, waits;
	size_t up, down;
} counts;

static void run(CUstream_st *stream, uint64_t until)
{
	while (stream->done < until) {
		std::function<void()> work = std::move(stream->work.front());

		stream->work.pop_front();
		work();
		stream->done++;
	}
}

/* Runs some work of random streams. */
static void run_some(uint64_t *seed)
{
	for (int i = 0; i < 4; i++) {
		CUstream_st *other = streams[(*seed >> 33) % streams.size()];

		*seed = *seed * 6364136223846793005u + 1442695040888963407u;
		if ((*seed >> 40) % 3 == 0 && other->done < other->added)
			run(other, other->done + 1);
	}
}

static int add(CUstream_st *stream, std::function<void()> work)
{
	const char *order = getenv("GPU_ORDER"); /* a test may change it */
	static uint64_t seed;

	if (!stream)
		double_fail("the default stream waits for all others", "create one");
	if (stream->capture) {
		stream->capture->push_back(std::move(work));
		return SUCCESS;
	}
	stream->work.push_back(std::move(work));
	stream->added++;
	if (order && strcmp(order, "now") == 0)
		run(stream, stream->added);
	if (!order || seed == 0)
		seed = order ? strtoull(order, nullptr, 10) : 0;
	if (seed)
		run_some(&seed);
	return SUCCESS;
}

/* True if this thread records a graph, which then breaks: memory and waits are forbidden meanwhile.
 */
static thread_local CUstream_st *captured;
static bool breaks_capture()
{
	if (captured)
		captured->broken = true;
	return captured != nullptr;
}

/* libcuda */

struct kernel {
	const char *name;
	size_t bytes;
	void (*run)(const void *);
	void (*clean)(void *); /* clears the padding, which is undefined */
};
template <class T, void (*function)(T)> static void call_with(const void *call)
{
	function(*(const T *)call);
}
template <class T> static void clean_padding(void *call)
{
#ifndef __clang__
	__builtin_clear_padding((T *)call);
#else
	(void)call;
#endif
}
#define DECLARE(name, type) extern "C" void gpu_##name(type);
GPU_KERNELS(DECLARE)
#define ROW(name, type) { "gpu_" #name, sizeof(type), call_with<type, gpu_##name>, clean_padding<type> },
static kernel kernels[] = { GPU_KERNELS(ROW) };

/* Those of CUDA_VISIBLE_DEVICES, up to the first that is not there. A process sees one instance of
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

PUBLIC int cuInit(unsigned)
{
	std::lock_guard<std::recursive_mutex> held(lock);

	if (begun)
		return begun == getpid() ? SUCCESS : NOT_INITIALIZED;
	if (count_devices() == 0)
		return NO_DEVICE;
	begun = getpid();
	memory_begin();
	return SUCCESS;
}

PUBLIC int cuDeviceGetCount(int *count)
{
	*count = count_devices();
	return begun ? SUCCESS : NOT_INITIALIZED;
}

PUBLIC int cuDeviceGet(int *device, int i)
{
	*device = i;
	return i >= 0 && i < count_devices() ? SUCCESS : INVALID_DEVICE;
}

/* GPU_OLD=1: the first GPU is one of 2013. */
PUBLIC int cuDeviceGetAttribute(int *value, int attribute, int device)
{
	if (attribute != FOREIGN_MAJOR && attribute != FOREIGN_COMPUTE_MODE)
		return INVALID_VALUE;
	*value = attribute == FOREIGN_COMPUTE_MODE ? 0 : getenv("GPU_OLD") && device == 0 ? 3 : 9;
	return SUCCESS;
}

PUBLIC int cuDeviceGetName(char *name, int bytes, int)
{
	snprintf(name, (size_t)bytes, "played by the processor");
	return SUCCESS;
}

PUBLIC int cuDevicePrimaryCtxRetain(void **context, int)
{
	*context = &begun;
	return SUCCESS;
}

PUBLIC int cuCtxSetCurrent(void *context)
{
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
	};

	*text = texts.count(status) ? texts.at(status) : nullptr;
	return *text ? SUCCESS : INVALID_VALUE;
}

PUBLIC int cuMemAlloc_v2(uint64_t *out, size_t bytes)
{
	guard held(lock);

	if (breaks_capture())
		return CAPTURED;
	*out = (uint64_t)memory_take(bytes);
	return *out ? SUCCESS : OUT_OF_MEMORY;
}

PUBLIC int cuMemFree_v2(uint64_t at)
{
	guard held(lock);

	if (breaks_capture())
		return CAPTURED;
	for (CUstream_st *stream : streams)
		run(stream, stream->added);
	memory_check();
	return memory_drop((char *)at) ? SUCCESS : INVALID_VALUE;
}

static thread_local int host_arrays; /* of memory that is locked */

PUBLIC int cuMemHostAlloc(void **out, size_t bytes, unsigned)
{
	guard held(lock);
	size_t room = (bytes + 4095) / 4096 * 4096;

	if (breaks_capture())
		return CAPTURED;
	if (double_plants("lock"))
		return OUT_OF_MEMORY;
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
	guard held(lock);

	if (breaks_capture())
		return CAPTURED;
	host_arrays--;
	free(at);
	return SUCCESS;
}

PUBLIC int cuDevicePrimaryCtxRelease_v2(int)
{
	if (host_arrays > 0)
		double_fail("memory of the host is still locked", std::to_string(host_arrays));
	if (getenv("GPU_COUNTS"))
		fprintf(stderr, "gpu: %u launches, %u graphs, %u copies (%zu bytes up, %zu down), %u waits\n",
			counts.launches, counts.graphs, counts.copies, counts.up, counts.down, counts.waits);
	return SUCCESS;
}

static int copy(void *to, const void *from, size_t bytes, CUstream_st *stream)
{
	counts.copies++;
	return add(stream, [=] {
		on_device device;

		memmove(to, from, bytes);
	});
}

PUBLIC int cuMemcpyHtoDAsync_v2(uint64_t to, const void *from, size_t bytes, CUstream_st *stream)
{
	guard held(lock);

	if (!is_device(to) || is_device(from))
		return INVALID_VALUE;
	counts.up += bytes;
	return copy((void *)to, from, bytes, stream);
}

PUBLIC int cuMemcpyDtoHAsync_v2(void *to, uint64_t from, size_t bytes, CUstream_st *stream)
{
	guard held(lock);

	if (is_device(to) || !is_device(from))
		return INVALID_VALUE;
	if (double_plants("fetch") && bytes > 16 << 10)
		return ILLEGAL_ADDRESS;
	counts.down += bytes;
	return copy(to, (const void *)from, bytes, stream);
}

PUBLIC int cuMemcpyDtoDAsync_v2(uint64_t to, uint64_t from, size_t bytes, CUstream_st *stream)
{
	guard held(lock);

	if (!is_device(to) || !is_device(from))
		return INVALID_VALUE;
	return copy((void *)to, (const void *)from, bytes, stream);
}

PUBLIC int cuMemsetD8Async(uint64_t at, unsigned char value, size_t bytes, CUstream_st *stream)
{
	guard held(lock);

	if (!is_device(at))
		return INVALID_VALUE;
	return add(stream, [=] {
		on_device device;

		memset((void *)at, value, bytes);
	});
}

PUBLIC int cuStreamCreate(CUstream_st **out, unsigned)
{
	guard held(lock);

	streams.push_back(*out = new CUstream_st);
	return SUCCESS;
}

PUBLIC int cuStreamDestroy_v2(CUstream_st *stream)
{
	guard held(lock);

	run(stream, stream->added);
	streams.erase(std::find(streams.begin(), streams.end(), stream));
	delete stream;
	return SUCCESS;
}

PUBLIC int cuStreamSynchronize(CUstream_st *stream)
{
	guard held(lock);

	if (breaks_capture())
		return CAPTURED;
	counts.waits++;
	run(stream, stream->added);
	memory_check();
	return SUCCESS;
}

PUBLIC int cuStreamWaitEvent(CUstream_st *stream, CUevent_st *event, unsigned)
{
	guard held(lock);
	CUevent_st then = *event;

	if (breaks_capture())
		return CAPTURED;
	if (double_plants("wait"))
		return SUCCESS;
	return then.stream ? add(stream, [=] { run(then.stream, then.at); }) : SUCCESS;
}

PUBLIC int cuEventCreate(CUevent_st **out, unsigned)
{
	guard held(lock);

	*out = new CUevent_st;
	return SUCCESS;
}

PUBLIC int cuEventDestroy_v2(CUevent_st *event)
{
	delete event;
	return SUCCESS;
}

PUBLIC int cuEventRecord(CUevent_st *event, CUstream_st *stream)
{
	guard held(lock);

	if (breaks_capture())
		return CAPTURED;
	event->stream = stream;
	event->at = stream->added;
	return SUCCESS;
}

PUBLIC int cuEventSynchronize(CUevent_st *event)
{
	guard held(lock);

	if (breaks_capture())
		return CAPTURED;
	counts.waits++;
	if (event->stream)
		run(event->stream, event->at);
	return SUCCESS;
}

/* Graphs: a list of work. Waiting for a stream that is recorded is an error, as on a GPU. */
typedef std::vector<std::function<void()>> graph;

PUBLIC int cuStreamBeginCapture_v2(CUstream_st *stream, int)
{
	guard held(lock);

	if (stream->capture)
		return INVALID_VALUE;
	stream->capture = new graph;
	stream->broken = false;
	captured = stream;
	return SUCCESS;
}

PUBLIC int cuStreamEndCapture(CUstream_st *stream, void **out)
{
	guard held(lock);

	*out = stream->capture;
	stream->capture = nullptr;
	captured = nullptr;
	if (!stream->broken)
		return *out ? SUCCESS : INVALID_VALUE;
	delete (graph *)*out;
	*out = nullptr;
	return INVALIDATED;
}

PUBLIC int cuGraphInstantiateWithFlags(void **out, void *from, uint64_t)
{
	*out = new graph(*(const graph *)from);
	return SUCCESS;
}

PUBLIC int cuGraphLaunch(void *recorded, CUstream_st *stream)
{
	guard held(lock);

	counts.graphs++;
	for (const std::function<void()> &work : *(const graph *)recorded)
		add(stream, work);
	return SUCCESS;
}

PUBLIC int cuGraphExecDestroy(void *recorded)
{
	guard held(lock);

	for (CUstream_st *stream : streams)
		run(stream, stream->added);
	delete (graph *)recorded;
	return SUCCESS;
}

PUBLIC int cuGraphDestroy(void *recorded)
{
	delete (graph *)recorded;
	return SUCCESS;
}

/* The image does not run, but has to have exactly these kernels. */
PUBLIC int cuModuleLoadData(void **out, const void *image)
{
	const char *text = (const char *)image;
	size_t entries = 0;

	for (const char *at = text; (at = strstr(at, ".entry ")); at++)
		entries++;
	for (const kernel &wanted : kernels)
		if (!strstr(text, (std::string(".entry ") + wanted.name + "(").c_str()))
			double_fail("the image lacks a kernel; run runtime/gpu/compile", wanted.name);
	if (entries != sizeof(kernels) / sizeof(*kernels))
		double_fail("the image has other kernels than calls.h", std::to_string(entries));
	*out = kernels;
	return SUCCESS;
}

PUBLIC int cuModuleUnload(void *)
{
	return SUCCESS;
}

PUBLIC int cuModuleGetFunction(void **out, void *, const char *name)
{
	for (kernel &found : kernels)
		if (strcmp(found.name, name) == 0) {
			*out = &found;
			return SUCCESS;
		}
	return NOT_FOUND;
}

/* Words that are addresses in this process must be the device's. */
static void check_call(const kernel *called, const char *call)
{
	for (size_t i = 0; i + 8 <= called->bytes; i += 8) {
		unsigned char there;
		uint64_t word;

		memcpy(&word, call + i, 8);
		if (word >> 40 >= 0x55 && word >> 47 == 0 && !is_device(word) &&
		    mincore((void *)(word & ~uint64_t{ 4095 }), 1, &there) == 0)
			double_fail("a kernel is given host memory", called->name);
	}
}

PUBLIC int cuLaunchKernel(void *function, unsigned gx, unsigned gy, unsigned gz, unsigned bx,
			  unsigned by, unsigned bz, unsigned, CUstream_st *stream, void **params,
			  void **)
{
	guard held(lock);
	const kernel *called = (const kernel *)function;
	std::string call((char *)params[0], called->bytes);

	if (!gx || !gy || !gz || gy > 65535 || gz > 65535 || !bx || (size_t)bx * by * bz > 1024)
		return INVALID_VALUE;
	called->clean(&call[0]);
	check_call(called, call.data());
	counts.launches++;
	return add(stream, [=] {
		on_device device;
		const char *problem =
			grid_run({ gx, gy, gz }, { bx, by, bz }, called->run, call.data());

		if (problem)
			double_fail(problem, called->name);
	});
}

int double_launch(CUstream_st *stream, const char *name, std::initializer_list<const void *> memory,
		  std::function<void()> work)
{
	guard held(lock);

	for (const void *at : memory)
		if (!is_device(at))
			double_fail("a kernel is given host memory", name);
	counts.launches++;
	return add(stream, [=] {
		on_device device;

		work();
	});
}
