#include "stream.hh"

#include <cstring>
#include <list>
#include <pthread.h>

#include "copy.hh"
#include "graph.hh"
#include "pending.hh"
#include "process.hh"

using std::chrono::steady_clock;

static auto &streams = *new std::list<CUstream_st>;
static auto &awaited = *new sim::Clock; /* by any thread */

cudaStream_t sim::resolve(cudaStream_t stream)
{
	static cudaStream_t defaults[MAX_DEVICES];

	if (stream && stream != cudaStreamLegacy && stream != cudaStreamPerThread)
		return stream;
	Lock lock;
	cudaStream_t &found = defaults[use_device()];
	if (!found) {
		cudaStreamCreate(&found);
		found->is_default = true;
	}
	return found;
}

sim::Operation sim::append(cudaStream_t stream, const char *name, const Accesses &accesses)
{
	Lock lock;

	stream = resolve(stream);
	stream->clock.merge(awaited);
	stream->time = steady_clock::now();
	Operation operation = { stream, ++stream->clock.latest[stream], name };
	for (auto &access : accesses) {
		if (is_captured(*stream))
			restore_after_capture(stream, access);
		else
			check_access(operation, access);
	}
	return operation;
}

sim::Operation sim::begin_operation(cudaStream_t stream, const char *name, const Accesses &accesses)
{
	await_pending(resolve(stream)->clock, accesses);
	Operation operation = append(stream, name, accesses);
	report_stack();
	return operation;
}

cudaError_t sim::synchronise(const CUevent_st &event)
{
	Lock lock;
	Clock clock = event.clock;

	if (is_captured(event))
		return fail(cudaErrorStreamCaptureUnsupported);
	lock.unlock();
	await_pending(clock);
	lock.lock();
	awaited.merge(clock);
	finish_copies(awaited);
	return cudaSuccess;
}

cudaError_t cudaEventCreateWithFlags(cudaEvent_t *out, unsigned)
{
	*out = new CUevent_st;
	(*out)->device = sim::use_device();
	return cudaSuccess;
}

cudaError_t cudaEventCreate(cudaEvent_t *out)
{
	return cudaEventCreateWithFlags(out, 0);
}

cudaError_t cudaEventDestroy(cudaEvent_t event)
{
	delete event;
	return cudaSuccess;
}

cudaError_t cudaEventRecord(cudaEvent_t event, cudaStream_t stream)
{
	sim::Lock lock;

	stream = sim::resolve(stream);
	if (event->device != stream->device)
		return sim::fail(cudaErrorInvalidResourceHandle);
	*event = *stream;
	event->time = steady_clock::now();
	return cudaSuccess;
}

cudaError_t cudaEventRecordWithFlags(cudaEvent_t event, cudaStream_t stream, unsigned)
{
	return cudaEventRecord(event, stream);
}

/* Events complete late, so that programs also take their path for a busy GPU. */
cudaError_t cudaEventQuery(cudaEvent_t event)
{
	std::chrono::milliseconds lag(sim::setting("SIMGPU_LAG_MS", 200));
	sim::Lock lock;
	char thread[16] = "";

	if (sim::is_captured(*event))
		return sim::fail(cudaErrorCapturedEvent);
	if (awaited.follows(event->clock))
		return cudaSuccess;
	if (sim::has_pending(event->clock) || steady_clock::now() - event->time < lag)
		return cudaErrorNotReady;
	/* The program cannot rely on what PyTorch's NCCL watchdog has seen. */
	pthread_getname_np(pthread_self(), thread, sizeof(thread));
	if (!strstr(thread, "nccl")) {
		awaited.merge(event->clock);
		sim::finish_copies(awaited);
	}
	return cudaSuccess;
}

cudaError_t cudaEventSynchronize(cudaEvent_t event)
{
	sim::count("waits");
	return sim::synchronise(*event);
}

cudaError_t cudaEventElapsedTime(float *ms, cudaEvent_t start, cudaEvent_t end)
{
	*ms = std::chrono::duration<float, std::milli>(end->time - start->time).count();
	return cudaSuccess;
}

cudaError_t cudaStreamCreateWithPriority(cudaStream_t *out, unsigned, int priority)
{
	sim::Lock lock;

	*out = &streams.emplace_back();
	(*out)->device = sim::use_device();
	(*out)->priority = priority;
	return cudaSuccess;
}

cudaError_t cudaStreamCreateWithFlags(cudaStream_t *out, unsigned flags)
{
	return cudaStreamCreateWithPriority(out, flags, 0);
}

cudaError_t cudaStreamCreate(cudaStream_t *out)
{
	return cudaStreamCreateWithFlags(out, 0);
}

/* Keeps the stream, because clocks refer to it. */
cudaError_t cudaStreamDestroy(cudaStream_t)
{
	return cudaSuccess;
}

cudaError_t cudaDeviceGetStreamPriorityRange(int *least, int *greatest)
{
	*least = 0;
	*greatest = -5;
	return cudaSuccess;
}

cudaError_t cudaStreamGetPriority(cudaStream_t stream, int *priority)
{
	*priority = sim::resolve(stream)->priority;
	return cudaSuccess;
}

cudaError_t cudaStreamQuery(cudaStream_t stream)
{
	return cudaEventQuery(sim::resolve(stream));
}

cudaError_t cudaStreamSynchronize(cudaStream_t stream)
{
	return cudaEventSynchronize(sim::resolve(stream));
}

static void follow(CUevent_st &later, const CUevent_st &earlier)
{
	sim::Lock lock;

	later.clock.merge(earlier.clock);
	if (sim::is_captured(earlier))
		later.graph = earlier.graph;
}

cudaError_t cudaStreamWaitEvent(cudaStream_t stream, cudaEvent_t event, unsigned)
{
	follow(*sim::resolve(stream), *event);
	return cudaSuccess;
}

cudaError_t cudaDeviceSynchronize()
{
	sim::Lock lock;
	int device = sim::use_device();
	CUevent_st all;

	for (auto &stream : streams)
		if (stream.device == device)
			follow(all, stream);
	lock.unlock();
	return cudaEventSynchronize(&all);
}
