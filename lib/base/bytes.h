/* Reads the integers of binary file formats. */
#ifndef DSTRAIN_LIB_BASE_BYTES_H
#define DSTRAIN_LIB_BASE_BYTES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Returns the unsigned integer in `width` bytes, at most 8. */
static inline uint64_t bytes_integer(const uint8_t *at, size_t width, bool big_endian)
{
	uint64_t value = 0;

	for (size_t i = 0; i < width; i++)
		value = value << 8 | at[big_endian ? i : width - 1 - i];
	return value;
}

#endif
