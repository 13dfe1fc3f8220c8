/* Build IDs, which are equal for all programs built from the same sources. */
#ifndef DSTRAIN_LIB_SYSTEM_BUILD_H
#define DSTRAIN_LIB_SYSTEM_BUILD_H

#include "lib/system/digest.h"

/* Returns this program's --build-id note. Falls back to the SHA-256 of the executable, or "" if
 * that cannot be read. */
void build_id(char hex[DIGEST_HEX]);
/* Returns the build ID of an executable for any architecture, or "" if it has none. */
void build_id_of(char hex[DIGEST_HEX], const char *path);

#endif
