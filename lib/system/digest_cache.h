/* SHA-256 of a user's files. Digests of large files are kept in the user's cache, so that an
 * unchanged file is read only once. */
#ifndef DSTRAIN_LIB_SYSTEM_DIGEST_CACHE_H
#define DSTRAIN_LIB_SYSTEM_DIGEST_CACHE_H

#include <stdbool.h>
#include <stdint.h>

#include "lib/system/digest.h"

struct error;

/* Metadata that changes with every write. Unlike mtime, ctime cannot be set back. */
struct file_stamp {
	uint64_t device, inode, bytes;
	uint64_t mtime_ns, ctime_ns;
};

int file_stamp_read(struct file_stamp *out, const char *path, struct error *err);
bool file_stamp_equal(const struct file_stamp *a, const struct file_stamp *b);

/* Hashes a regular file. While the file keeps `stamp`, it has this digest. Fails if the file is
 * written meanwhile. */
int digest_cached(char hex[DIGEST_HEX], struct file_stamp *stamp, const char *path,
		  struct error *err);

#endif
