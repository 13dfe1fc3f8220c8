/*
 * Modification times of copies, which identify their versions. Some file systems refuse, ignore or
 * round a new time. It is then recorded in the user's cache, as times/INODE, and applies while the
 * file keeps its size and actual time. A file whose record is lost counts as changed.
 */
#ifndef DSTRAIN_LIB_PROTOCOL_COPY_TIME_H
#define DSTRAIN_LIB_PROTOCOL_COPY_TIME_H

#include <stdint.h>

#define COPY_TIME_SECOND UINT64_C(1000000000)

struct stat;

uint64_t copy_time_get(const struct stat *about); /* Unix time in nanoseconds */
/* Returns 0 if the file system keeps the time, 1 if it is recorded, or -1 with errno set. Does not
 * follow a symbolic link. */
int copy_time_set(const char *path, uint64_t time_ns);

#endif
