/*
 * Shares the contents of a large gzip file between the processes of a machine, through a
 * decompressed, memory-mapped copy in the user's cache (${XDG_CACHE_HOME:-~/.cache}/dstrain/data).
 * `dstrain clean` removes the copies. Their number and size are limited, and they are not reused
 * after a reboot, so no fsync is needed.
 */
#ifndef DSTRAIN_LIB_SYSTEM_UNPACKED_H
#define DSTRAIN_LIB_SYSTEM_UNPACKED_H

#include <stdbool.h>
#include <stddef.h>

struct unpacked {
	void *bytes; /* read-only; the caller calls munmap; NULL: nothing is mapped */
	size_t length;
};

/*
 * Maps the copy. The first process creates it while the others wait for several seconds. Returns
 * false if the file is small, uncompressed, corrupt or missing, or the disk is full; the caller
 * then reads the file itself, which reports any error.
 */
bool unpacked_map(struct unpacked *out, const char *path);

#endif
