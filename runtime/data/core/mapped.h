/* File contents in memory, mapped and thus shared by all processes of a host where possible. */
#ifndef DSTRAIN_RUNTIME_DATA_CORE_MAPPED_H
#define DSTRAIN_RUNTIME_DATA_CORE_MAPPED_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct error;

/* A mapped file must not be truncated while in use: reading past its new end kills the process. */
struct mapped {
	const uint8_t *bytes;
	size_t length;
	bool shared; /* mapped; else private memory */
};

/* Regular files only. Unpacks gzipped files: large ones into the cache (lib/system/unpacked.h). */
int mapped_open(struct mapped *out, const char *path, struct error *err);
/* Takes ownership of allocated memory and presents it as a file. */
struct mapped mapped_own(void *bytes, size_t length);
/* Removes the pages read so far from the memory of this process, until they are read again. */
void mapped_forget(const struct mapped *file);
void mapped_release(struct mapped *file); /* zeroed is fine */

#endif
