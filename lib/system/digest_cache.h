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

/* The stamp of a folder covers the files of folder_list: `bytes` is their total size, `ctime_ns`
 * the newest, and `mtime_ns` a checksum of their names and stamps. */
int file_stamp_read(struct file_stamp *out, const char *path, struct error *err);
/* Build such a stamp from any files. `sum` is from digest_begin, and file_stamp_end frees it. */
void file_stamp_add(struct file_stamp *stamp, struct digest *sum, const char *name,
		    const struct file_stamp *file);
void file_stamp_end(struct file_stamp *stamp, struct digest *sum);
bool file_stamp_equal(const struct file_stamp *a, const struct file_stamp *b);
/* Call before reading a file. Waits until the clock tick of its last write has passed, because a
 * second write within that tick would leave the stamp unchanged. */
void file_stamp_settle(const struct file_stamp *stamp);

/* Hashes a regular file, or the relative names and contents of a folder's files. While the file
 * keeps `stamp`, it has this digest. Fails if the file is written meanwhile. */
int digest_cached(char hex[DIGEST_HEX], struct file_stamp *stamp, const char *path,
		  struct error *err);
/* The cache of digest_cached, which has one entry per inode and none for less than 1 MiB. */
bool digest_cache_read(char hex[DIGEST_HEX], const struct file_stamp *stamp);
void digest_cache_write(const char hex[DIGEST_HEX], const struct file_stamp *stamp);

#endif
