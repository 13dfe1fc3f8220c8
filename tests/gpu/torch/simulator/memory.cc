#include "memory.hh"

#include <cstdint>
#include <cstring>
#include <map>
#include <sys/mman.h>
#include <unistd.h>

#include "device.hh"
#include "process.hh"

/* Each device has a region of addresses, which are never reused. The backing follows them all. */
static constexpr size_t REGION = 1ul << 38, REGIONS = sim::MAX_DEVICES * REGION;
static char *const arena = (char *)mmap(nullptr, 2 * REGIONS, PROT_NONE,
					MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
static size_t next_offset[sim::MAX_DEVICES], used_bytes[sim::MAX_DEVICES];
static auto &allocations = *new std::map<void *, size_t>;

bool sim::Access::overlaps(const Access &other) const
{
	return std::max(address, other.address) <
	       std::min(address + size, other.address + other.size);
}

bool sim::Access::conflicts(const Access &other) const
{
	return (writes || other.writes) && overlaps(other);
}

sim::Access sim::reading(const void *address, size_t size)
{
	return { (const char *)address, size, false };
}

sim::Access sim::writing(const void *address, size_t size)
{
	return { (const char *)address, size, true };
}

char *sim::backing(const void *address)
{
	return (char *)((uintptr_t)address + REGIONS);
}

int sim::device_of(const void *address)
{
	size_t offset = (uintptr_t)address - (uintptr_t)arena;

	return offset < REGIONS ? (int)(offset / REGION) : -1;
}

cudaError_t cudaMemGetInfo(size_t *free, size_t *total)
{
	sim::Lock lock;

	*total = sim::device_bytes();
	*free = *total - used_bytes[sim::use_device()];
	return cudaSuccess;
}

cudaError_t cudaMalloc(void **out, size_t size)
{
	sim::Lock lock;
	int device = sim::use_device();
	size_t page = getpagesize();
	char *address = arena + device * REGION + next_offset[device];

	size = (size + page - 1) / page * page;
	if (arena == MAP_FAILED || used_bytes[device] + size > sim::device_bytes() ||
	    next_offset[device] + size > REGION ||
	    mprotect(sim::backing(address), size, PROT_READ | PROT_WRITE) != 0)
		return sim::fail(cudaErrorMemoryAllocation);
	memset(sim::backing(address), 0xff, size); /* NaN in every floating-point type */
	next_offset[device] += size + page;
	used_bytes[device] += size;
	allocations[address] = size;
	*out = address;
	return cudaSuccess;
}

cudaError_t cudaFree(void *address)
{
	cudaDeviceSynchronize();
	sim::Lock lock;

	if (auto entry = allocations.extract(address)) {
		used_bytes[sim::device_of(address)] -= entry.mapped();
		madvise(sim::backing(address), entry.mapped(), MADV_DONTNEED);
	}
	return cudaSuccess;
}
