/* Handles older versions of data files in a host's cache. A version that is a prefix of the current
 * file is reused. Older versions are then removed, unless a run on this machine still uses them. */
#ifndef DSTRAIN_LIB_PROVISION_UPLOAD_UPLOAD_VERSIONS_H
#define DSTRAIN_LIB_PROVISION_UPLOAD_UPLOAD_VERSIONS_H

#include <pthread.h>

#include "lib/system/digest.h"

struct json;
struct provision_files;

struct upload_versions {
	const struct provision_files *files; /* borrowed */
	pthread_mutex_t lock;
	struct json *prefixes; /* under lock: maps "FILE BYTES" to the digest of that prefix */
};

/* Derives an ID from a local path; files with the same origin are versions of each other. */
void upload_origin(char origin[DIGEST_HEX], const char *path);

void upload_versions_init(struct upload_versions *versions, const struct provision_files *files);
/* Returns the `update` request for an agent's first reply, or NULL if it has no other versions. May
 * be called from any thread. */
struct json *upload_versions_update(struct upload_versions *versions, const struct json *reply);
void upload_versions_release(struct upload_versions *versions);

#endif
