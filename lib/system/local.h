/* Unix sockets between processes of one user, as files in a directory, whose path may have any
 * length. */
#ifndef DSTRAIN_LIB_SYSTEM_LOCAL_H
#define DSTRAIN_LIB_SYSTEM_LOCAL_H

#include <stdbool.h>

struct error;

/* The descriptors are non-blocking and close-on-exec. Replaces a socket of that name; only this
 * user can use the new one. */
int local_listen(int *out, const char *dir, const char *name, struct error *err);
int local_connect(int *out, const char *dir, const char *name, struct error *err);
bool local_peer_is_ours(int fd); /* the process at the other end is of this user */

#endif
