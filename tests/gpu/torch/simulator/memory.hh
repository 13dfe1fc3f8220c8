/* Device memory. Its addresses are inaccessible, so host code that uses them crashes. */
#pragma once

#include <cstddef>
#include <vector>

namespace sim
{
struct Access {
	const char *address = nullptr;
	size_t size = 0;
	bool writes = false;

	bool overlaps(const Access &other) const;
	bool conflicts(const Access &other) const;
};
using Accesses = std::vector<Access>;

Access reading(const void *address, size_t size);
Access writing(const void *address, size_t size);
/* Returns the host memory that holds the bytes of a device address. */
char *backing(const void *address);
/* Returns -1 for host memory. */
int device_of(const void *address);
} // namespace sim
