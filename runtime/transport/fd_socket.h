/* A Unix socket in a private directory of the user, to pass descriptors between processes of that
 * user. All files are removed afterwards. */
#ifndef DSTRAIN_RUNTIME_TRANSPORT_FD_SOCKET_H
#define DSTRAIN_RUNTIME_TRANSPORT_FD_SOCKET_H

#include <stddef.h>
#include <stdint.h>

struct error;

enum { FD_SOCKET_PATH = 108, FD_SOCKET_FDS = 200 }; /* descriptors per message; Linux allows 253 */

struct fd_socket {
	int fd;
	char path[FD_SOCKET_PATH];
};

/* Creates the socket in $XDG_RUNTIME_DIR/dstrain or /tmp/dstrain-UID, named after the three
 * numbers. */
int fd_socket_open(struct fd_socket *fd_socket, uint64_t job, uint32_t view, int rank,
		   struct error *err);
/* Creates an abstract socket, which has no file, named after the two numbers. */
int fd_socket_open_named(struct fd_socket *fd_socket, uint64_t job, uint32_t rank,
			 struct error *err);
/* Accepts the next connection: a descriptor, or -1 if there is none. Rejects other users. */
int fd_socket_accept(struct fd_socket *fd_socket);
void fd_socket_close(struct fd_socket *fd_socket); /* also removes the socket file, and the
						      directory if it is empty */

/* Connects to another process's socket without blocking. Returns a descriptor, or -1. */
int fd_socket_connect(const char *path, struct error *err);
int fd_socket_connect_named(uint64_t job, uint32_t rank, struct error *err);

/* Sends a message with descriptors. The sender's stay open; the received copies are close-on-exec.
 */
int fd_socket_pass(int fd, const void *bytes, size_t length, const int *fds, int count,
		   struct error *err);
/* Receives exactly this many bytes and descriptors within timeout_s; 0: does not wait. */
int fd_socket_take(int fd, void *bytes, size_t length, int *fds, int count, double timeout_s,
		   struct error *err);

#endif
