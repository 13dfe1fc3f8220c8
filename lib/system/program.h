/* Reads and inspects dstrain's own executable, for copying it to hosts. */
#ifndef DSTRAIN_LIB_SYSTEM_PROGRAM_H
#define DSTRAIN_LIB_SYSTEM_PROGRAM_H

#include <stddef.h>

#include "lib/system/digest.h"

struct buf;
struct error;

/* Appends the loadable parts of this executable, as strip(1) would leave them. Debug information is
 * often more than half of the file. */
int program_read(struct buf *out, struct error *err);

/* Returns this program's --build-id note, which is equal for all programs built from the same
 * sources. Falls back to the SHA-256 of the executable, or "" if that cannot be read. */
void program_build_id(char hex[DIGEST_HEX]);
/* Returns the build ID of an executable for any architecture, or "" if it has none. */
void program_build_id_of(char hex[DIGEST_HEX], const char *file);

/* Computes an executable's checksum, in hex. It detects corruption, not tampering, and takes less
 * than a millisecond, because every worker computes it at startup. */
void program_checksum(char hex[DIGEST_HEX], const void *bytes, size_t length);
/* "" if the file cannot be read. */
void program_file_checksum(char hex[DIGEST_HEX], const char *path);
/* Checksum of the file that this process runs. */
void program_own_checksum(char hex[DIGEST_HEX]);

/* Returns the path of a program's dynamic loader, or NULL if it is static. Caller frees. */
char *program_loader(const struct buf *program);
/* Returns x for the newest glibc 2.x that a program requires, or 0 if it requires none. */
unsigned program_glibc(const struct buf *program);

/* Resolves `name` relative to this executable's directory. Returns NULL if the file does not exist.
 * Caller frees. */
char *program_relative(const char *name);

#endif
