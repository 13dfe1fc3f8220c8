/* An archive (lib/protocol/snapshot.h) of small files that is never stored on this machine: its
 * bytes are read from the files when they are needed. */
#ifndef DSTRAIN_LIB_PROVISION_UPLOAD_PACK_H
#define DSTRAIN_LIB_PROVISION_UPLOAD_PACK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/system/digest_cache.h"

enum { PACK_FILE_BYTES = 4096 }; /* the cost of opening a file, as a number of bytes to read */

struct pack_file {
	char *path, *name; /* here, and in the archive */
	struct file_stamp stamp;
	bool executable;
	uint64_t end; /* offset of the next entry; set by pack_add */
};

/* Zeroed is valid and empty. */
struct pack {
	struct pack_file *files;
	size_t count;
	uint64_t bytes;
};

void pack_add(struct pack *pack, const struct pack_file *file); /* copies its strings */
int pack_read(const struct pack *pack, uint64_t offset, char *out, size_t length,
	      struct error *err);
int pack_digest(char hex[DIGEST_HEX], const struct pack *pack, struct error *err);
/* Like pack_digest, but reads the files only if they have changed since an earlier call. */
int pack_digest_cached(char hex[DIGEST_HEX], const struct pack *pack, struct error *err);
void pack_release(struct pack *pack);

#endif
