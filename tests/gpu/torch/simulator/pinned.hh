/* Page-locked host memory. */
#pragma once

#include <cstddef>

namespace sim
{
/* Returns the bytes from the address to the end of its pinned range, or 0 if it is pageable. */
size_t pinned_bytes(const void *address);
} // namespace sim
