/* The 64-bit FNV-1a hash, for hash tables. */
#ifndef DSTRAIN_LIB_BASE_HASH_H
#define DSTRAIN_LIB_BASE_HASH_H

#include <stddef.h>
#include <stdint.h>

#define HASH_EMPTY UINT64_C(0xcbf29ce484222325)

/* Extends `hash`, which is HASH_EMPTY or the hash of a prefix, with `length` bytes. */
static inline uint64_t hash_add(uint64_t hash, const char *text, size_t length)
{
	for (size_t i = 0; i < length; i++)
		hash = (hash ^ (unsigned char)text[i]) * 0x100000001b3;
	return hash;
}

#endif
