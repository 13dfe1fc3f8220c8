/* Unix domain sockets between processes of one user, without a limit on the length of the path. */
#ifndef DSTRAIN_LIB_SYSTEM_LOCAL_H
#define DSTRAIN_LIB_SYSTEM_LOCAL_H

#include <stdbool.h>
#include <stddef.h>

struct error;

/* The descriptors are non-blocking and close-on-exec. Replaces a socket of that name; only this
 * user can use the new one. */
int local_listen(int *out, const char *dir, const char *name, struct error *err);
int local_connect(int *out, const char *dir, const char *name, struct error *err);
/* Sends all bytes to a blocking socket, without SIGPIPE. Returns false on failure. */
bool local_send(int fd, const void *bytes, size_t length);
int local_peer_pid(int fd);	 /* 0: unknown */
bool local_peer_is_ours(int fd); /* true if the peer has the same user ID */

#endif
