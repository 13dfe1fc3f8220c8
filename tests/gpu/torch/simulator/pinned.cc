#include "pinned.hh"

#include <cstring>
#include <fstream>
#include <map>

#include "device.hh"
#include "memory.hh"
#include "process.hh"

static auto &pinned_sizes = *new std::map<const char *, size_t>;
static auto &registered_inodes = *new std::map<const char *, long>;

struct Mapping {
	void *start, *end;
	long inode;
};

static std::vector<Mapping> read_mappings()
{
	std::ifstream file("/proc/self/maps");
	std::vector<Mapping> mappings;
	Mapping next;

	for (std::string line; getline(file, line);)
		if (sscanf(line.c_str(), "%p-%p %*s %*s %*s %ld", &next.start, &next.end,
			   &next.inode) == 3)
			mappings.push_back(next);
	return mappings;
}

static long inode_at(const std::vector<Mapping> &mappings, const void *address)
{
	for (auto [start, end, inode] : mappings)
		if (start <= address && address < end)
			return inode;
	return -1;
}

/* A registration outlives its mapping, so the driver would copy to and from the old pages. */
extern "C" void simgpu_check_registered()
{
	sim::Lock lock;

	if (registered_inodes.empty())
		return;
	auto mappings = read_mappings();
	for (auto [address, inode] : registered_inodes)
		if (inode_at(mappings, address) != inode)
			sim::report("memory was unmapped without cudaHostUnregister (" +
				    std::to_string(pinned_sizes[address]) + " bytes)");
}

size_t sim::pinned_bytes(const void *address)
{
	Lock lock;
	auto after = pinned_sizes.upper_bound((const char *)address);

	if (after == pinned_sizes.begin())
		return 0;
	auto [start, size] = *std::prev(after);
	return std::max<ptrdiff_t>(start + size - (const char *)address, 0);
}

cudaError_t cudaHostRegister(void *address, size_t size, unsigned)
{
	sim::Lock lock;

	sim::use_device();
	simgpu_check_registered();
	if (size == 0 || sim::setting("SIMGPU_NO_REGISTER", 0))
		return sim::fail(cudaErrorInvalidValue);
	for (auto [start, length] : pinned_sizes)
		if (sim::reading(start, length).overlaps(sim::reading(address, size)))
			return sim::fail(cudaErrorHostMemoryAlreadyRegistered);
	registered_inodes[(char *)address] = inode_at(read_mappings(), address);
	pinned_sizes[(char *)address] = size;
	sim::count("registered", size);
	return cudaSuccess;
}

cudaError_t cudaHostUnregister(void *address)
{
	cudaDeviceSynchronize();
	sim::Lock lock;

	registered_inodes.erase((char *)address);
	if (pinned_sizes.erase((char *)address) == 0)
		return sim::fail(cudaErrorHostMemoryNotRegistered);
	return cudaSuccess;
}

cudaError_t cudaHostAlloc(void **out, size_t size, unsigned)
{
	sim::Lock lock;

	sim::use_device();
	*out = valloc(size);
	if (!*out)
		return sim::fail(cudaErrorMemoryAllocation);
	memset(*out, 0xff, size);
	pinned_sizes[(char *)*out] = size;
	return cudaSuccess;
}

cudaError_t cudaMallocHost(void **out, size_t size)
{
	return cudaHostAlloc(out, size, 0);
}

cudaError_t cudaFreeHost(void *address)
{
	cudaHostUnregister(address);
	free(address);
	return cudaSuccess;
}

cudaError_t cudaPointerGetAttributes(cudaPointerAttributes *attributes, const void *address)
{
	*attributes = {};
	attributes->devicePointer = (void *)address;
	attributes->hostPointer = (void *)address;
	if (sim::device_of(address) >= 0) {
		attributes->type = cudaMemoryTypeDevice;
		attributes->device = sim::device_of(address);
	} else if (sim::pinned_bytes(address) > 0) {
		attributes->type = cudaMemoryTypeHost;
	}
	return cudaSuccess;
}
