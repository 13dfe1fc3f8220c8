/* A list of file names with their SHA-256 digests, in the format of sha256sum(1). */
#ifndef DSTRAIN_LIB_SYSTEM_CHECKSUMS_H
#define DSTRAIN_LIB_SYSTEM_CHECKSUMS_H

#include <stddef.h>

#include "lib/system/digest.h"

struct error;

struct checksum {
	char *name;
	char digest[DIGEST_HEX];
};

/* Zeroed is valid and empty. */
struct checksums {
	struct checksum *entries;
	size_t count;
};

/* Ignores a name that contains a newline. */
void checksums_add(struct checksums *list, const char *name, const char digest[DIGEST_HEX]);
void checksums_sort(struct checksums *list);
/* Returns the digest of `name`, or NULL. The list must be sorted. */
const char *checksums_find(const struct checksums *list, const char *name);
/* Both sort the list by name. */
int checksums_read(struct checksums *out, const char *path, struct error *err);
int checksums_write(struct checksums *list, const char *path, struct error *err);
void checksums_release(struct checksums *list);

#endif
