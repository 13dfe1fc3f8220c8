#include "copy.hh"

#include <cstring>
#include <list>

#include "graph.hh"
#include "pinned.hh"
#include "process.hh"

struct Copy {
	sim::Operation operation;
	sim::Access host;
	std::string bytes;

	void finish() const
	{
		if (host.writes)
			memcpy((char *)host.address, bytes.data(), host.size);
		else if (memcmp(host.address, bytes.data(), host.size) != 0)
			sim::report("pinned memory changed before its copy to the device was "
				    "awaited (" +
				    std::to_string(host.size) + " bytes)");
	}
};
static auto &copies = *new std::list<Copy>;

void sim::finish_copies(const Clock &awaited)
{
	copies.remove_if([&](auto &copy) {
		if (!awaited.follows(copy.operation))
			return false;
		copy.finish();
		return true;
	});
}

/* Checks a copy against others of the same host memory, and finishes those if it runs at once. */
static void order_copy(const sim::Operation &now, const sim::Access &host, bool at_once)
{
	copies.remove_if([&](auto &copy) {
		if (!copy.host.conflicts(host))
			return false;
		sim::check_order(now, host.writes, copy.operation, "uses in pinned memory");
		if (at_once)
			copy.finish();
		return at_once;
	});
}

static cudaError_t copy_to_device(void *to, const void *from, size_t size, cudaStream_t stream)
{
	auto operation = sim::begin_operation(stream, "copy to device", { sim::writing(to, size) });
	sim::Access host = sim::reading(from, size);
	sim::Lock lock;

	sim::count("to_device", size);
	order_copy(operation, host, true);
	memcpy(sim::backing(to), from, size);
	if (sim::pinned_bytes(from) > 0)
		copies.push_back({ operation, host, { sim::backing(to), size } });
	return cudaSuccess;
}

static cudaError_t copy_to_host(void *to, const void *from, size_t size, cudaStream_t stream)
{
	auto operation = sim::begin_operation(stream, "copy to host", { sim::reading(from, size) });
	sim::Access host = sim::writing(to, size);
	bool is_pageable = sim::pinned_bytes(to) == 0;
	bool at_once = is_pageable || sim::setting("SIMGPU_EARLY", 0);
	sim::Lock lock;

	sim::count("to_host", size);
	order_copy(operation, host, at_once);
	if (at_once)
		memcpy(to, sim::backing(from), size);
	else
		copies.push_back({ operation, host, { sim::backing(from), size } });
	lock.unlock();
	return is_pageable ? sim::synchronise(*operation.stream) : cudaSuccess;
}

cudaError_t cudaMemcpyAsync(void *to, const void *from, size_t size, cudaMemcpyKind kind,
			    cudaStream_t stream)
{
	bool to_host = sim::device_of(to) < 0;
	size_t pinned = sim::pinned_bytes(to_host ? to : from);

	if (sim::is_capturing(stream)) {
		sim::capture(stream, [=](auto on) { cudaMemcpyAsync(to, from, size, kind, on); });
		return cudaSuccess;
	}
	if (!to_host && sim::device_of(from) >= 0) {
		sim::begin_operation(stream, "memcpy",
				     { sim::reading(from, size), sim::writing(to, size) });
		memmove(sim::backing(to), sim::backing(from), size);
		return cudaSuccess;
	}
	if (pinned == 0)
		sim::count("pageable", size);
	else if (pinned < size)
		return sim::fail(cudaErrorInvalidValue);
	sim::count("copies");
	return (to_host ? copy_to_host : copy_to_device)(to, from, size, stream);
}

cudaError_t cudaMemcpy(void *to, const void *from, size_t size, cudaMemcpyKind kind)
{
	cudaError_t error = cudaMemcpyAsync(to, from, size, kind, nullptr);

	return error == cudaSuccess ? cudaStreamSynchronize(nullptr) : error;
}

cudaError_t cudaMemsetAsync(void *address, int value, size_t size, cudaStream_t stream)
{
	if (sim::is_capturing(stream))
		sim::capture(stream, [=](auto on) { cudaMemsetAsync(address, value, size, on); });
	sim::begin_operation(stream, "memset", { sim::writing(address, size) });
	memset(sim::backing(address), value, size);
	return cudaSuccess;
}
