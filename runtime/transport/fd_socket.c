/* A Unix socket in a private directory of the user. */
#define _GNU_SOURCE /* accept4 */
#include "runtime/transport/fd_socket.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/local.h"

enum { BACKLOG = 256, TRIES = 8 };

_Static_assert(sizeof(((struct sockaddr_un *)NULL)->sun_path) == FD_SOCKET_PATH,
	       "FD_SOCKET_PATH must be the size of sun_path");

/* Returns 1 if another run has just removed the empty directory. */
static int check_directory(const char *path, struct error *err)
{
	struct stat about;

	if (lstat(path, &about) < 0) {
		bool vanished = errno == ENOENT;

		error_set(err, "cannot access '%s': %s", path, strerror(errno));
		return vanished ? 1 : -1;
	}
	if (!S_ISDIR(about.st_mode) || about.st_uid != geteuid() || (about.st_mode & 077))
		return error_set(
			err, "'%s' must be a directory owned by the current user, with mode 700",
			path);
	return 0;
}

/* Sets the path of the socket, and creates its directory if needed. Returns the result of
 * check_directory. */
static int choose_path(char path[FD_SOCKET_PATH], const char *dir, const char *name,
		       struct error *err)
{
	if (snprintf(path, FD_SOCKET_PATH, "%s/%s", dir, name) >= FD_SOCKET_PATH)
		return error_set(err, "path '%s' is too long for a Unix socket", dir);
	if (mkdir(dir, 0700) < 0 && errno != EEXIST)
		return error_set(err, "cannot create '%s': %s", dir, strerror(errno));
	return check_directory(dir, err);
}

static int choose_place(char path[FD_SOCKET_PATH], const char *name, struct error *err)
{
	const char *runtime = getenv("XDG_RUNTIME_DIR");
	char dir[FD_SOCKET_PATH];
	int status = -1;

	if (runtime && runtime[0] == '/' &&
	    snprintf(dir, sizeof(dir), "%s/dstrain", runtime) < (int)sizeof(dir))
		status = choose_path(path, dir, name, err);
	if (status >= 0)
		return status;
	snprintf(dir, sizeof(dir), "/tmp/dstrain-%ju", (uintmax_t)geteuid());
	return choose_path(path, dir, name, err);
}

static struct sockaddr_un address_of(const char *path)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };

	memcpy(address.sun_path, path, strnlen(path, sizeof(address.sun_path) - 1));
	return address;
}

static int new_socket(struct error *err)
{
	int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);

	return fd < 0 ? error_set(err, "cannot create a socket: %s", strerror(errno)) : fd;
}

/* 1: another run removed the empty directory meanwhile. */
static int bind_to(struct fd_socket *fd_socket, const char *name, struct error *err)
{
	struct sockaddr_un address;
	int status = choose_place(fd_socket->path, name, err);
	bool vanished;

	if (status != 0)
		return status;
	unlink(fd_socket->path); /* left over from a crashed run */
	address = address_of(fd_socket->path);
	if (bind(fd_socket->fd, (struct sockaddr *)&address, sizeof(address)) == 0)
		return 0;
	vanished = errno == ENOENT;
	error_set(err, "cannot create the socket '%s': %s", fd_socket->path, strerror(errno));
	fd_socket->path[0] = '\0';
	return vanished ? 1 : -1;
}

int fd_socket_open(struct fd_socket *fd_socket, uint64_t job, uint32_t view, int rank,
		   struct error *err)
{
	char name[64];
	int status = 1;

	snprintf(name, sizeof(name), "%016" PRIx64 "-%" PRIu32 "-%d", job, view, rank);
	*fd_socket = (struct fd_socket){ .fd = new_socket(err) };
	if (fd_socket->fd < 0)
		return -1;
	for (int i = 0; i < TRIES && status > 0; i++)
		status = bind_to(fd_socket, name, err);
	if (status == 0 && listen(fd_socket->fd, BACKLOG) < 0)
		status = error_set(err, "cannot listen on '%s': %s", fd_socket->path,
				   strerror(errno));
	if (status)
		fd_socket_close(fd_socket);
	return status ? -1 : 0;
}

/* An abstract name (unix(7)), which vanishes with its socket. Returns the length of the address. */
static socklen_t name_address(struct sockaddr_un *address, uint64_t job, uint32_t rank)
{
	char *name = address->sun_path + 1;
	int length = snprintf(name, sizeof(address->sun_path) - 1,
			      "dstrain-%016" PRIx64 "-%" PRIu32, job, rank);

	address->sun_family = AF_UNIX;
	address->sun_path[0] = '\0';
	return (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + (size_t)length);
}

int fd_socket_open_named(struct fd_socket *fd_socket, uint64_t job, uint32_t rank,
			 struct error *err)
{
	struct sockaddr_un address;
	socklen_t length = name_address(&address, job, rank);

	*fd_socket = (struct fd_socket){ .fd = new_socket(err) };
	if (fd_socket->fd < 0)
		return -1;
	if (bind(fd_socket->fd, (struct sockaddr *)&address, length) == 0 &&
	    listen(fd_socket->fd, BACKLOG) == 0)
		return 0;
	error_set(err, "cannot listen for the other ranks of this host: %s", strerror(errno));
	fd_socket_close(fd_socket);
	return -1;
}

/* `name` is for messages. */
static int connect_at(const struct sockaddr_un *address, socklen_t length, const char *name,
		      struct error *err)
{
	int fd = new_socket(err);

	if (fd < 0)
		return -1;
	if (connect(fd, (const struct sockaddr *)address, length) < 0)
		error_set(err, "cannot connect to '%s': %s", name, strerror(errno));
	else if (!local_peer_is_ours(fd))
		error_set(err, "the socket '%s' belongs to another user", name);
	else
		return fd;
	close(fd);
	return -1;
}

int fd_socket_connect_named(uint64_t job, uint32_t rank, struct error *err)
{
	struct sockaddr_un address;
	socklen_t length = name_address(&address, job, rank);

	return connect_at(&address, length, address.sun_path + 1, err);
}

int fd_socket_accept(struct fd_socket *fd_socket)
{
	int fd;

	while ((fd = accept4(fd_socket->fd, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK)) >= 0) {
		if (local_peer_is_ours(fd))
			return fd;
		close(fd);
	}
	return -1;
}

void fd_socket_close(struct fd_socket *fd_socket)
{
	char *slash = strrchr(fd_socket->path, '/');

	file_close(&fd_socket->fd);
	if (!slash)
		return;
	unlink(fd_socket->path);
	*slash = '\0';
	rmdir(fd_socket->path); /* fails while another run uses it */
	fd_socket->path[0] = '\0';
}

int fd_socket_connect(const char *path, struct error *err)
{
	struct sockaddr_un address = address_of(path);
	char dir[FD_SOCKET_PATH];

	snprintf(dir, sizeof(dir), "%s", address.sun_path);
	if (strrchr(dir, '/'))
		*strrchr(dir, '/') = '\0';
	if (check_directory(dir, err) != 0)
		return -1;
	return connect_at(&address, sizeof(address), path, err);
}

/* Aligned buffer for the descriptors of a message. */
union passage {
	struct cmsghdr header;
	char bytes[CMSG_SPACE(FD_SOCKET_FDS * sizeof(int))];
};

int fd_socket_pass(int fd, const void *bytes, size_t length, const int *fds, int count,
		   struct error *err)
{
	union passage passage = { 0 };
	struct iovec part = { (void *)(uintptr_t)bytes, length };
	struct msghdr message = { .msg_iov = &part,
				  .msg_iovlen = 1,
				  .msg_control = passage.bytes,
				  .msg_controllen = CMSG_SPACE((size_t)count * sizeof(int)) };

	assert(count > 0 && count <= FD_SOCKET_FDS);
	passage.header.cmsg_level = SOL_SOCKET;
	passage.header.cmsg_type = SCM_RIGHTS;
	passage.header.cmsg_len = CMSG_LEN((size_t)count * sizeof(int));
	memcpy(CMSG_DATA(&passage.header), fds, (size_t)count * sizeof(int));
	if (sendmsg(fd, &message, MSG_NOSIGNAL) != (ssize_t)length)
		return error_set(err, "cannot send file descriptors: %s", strerror(errno));
	return 0;
}

static int take_fds(struct msghdr *message, int *fds, int count)
{
	struct cmsghdr *header = CMSG_FIRSTHDR(message);
	int got = 0;

	if (header && header->cmsg_level == SOL_SOCKET && header->cmsg_type == SCM_RIGHTS)
		got = (int)((header->cmsg_len - CMSG_LEN(0)) / sizeof(int));
	for (int i = 0; i < got; i++) {
		int fd;

		memcpy(&fd, CMSG_DATA(header) + (size_t)i * sizeof(int), sizeof(int));
		if (got == count)
			fds[i] = fd;
		else
			close(fd);
	}
	return got == count ? 0 : -1;
}

int fd_socket_take(int fd, void *bytes, size_t length, int *fds, int count, double timeout_s,
		   struct error *err)
{
	union passage passage = { 0 };
	struct iovec part = { bytes, length };
	struct msghdr message = { .msg_iov = &part,
				  .msg_iovlen = 1,
				  .msg_control = passage.bytes,
				  .msg_controllen = sizeof(passage.bytes) };
	struct pollfd there = { .fd = fd, .events = POLLIN };

	if (poll(&there, 1, clock_poll_ms(clock_now() + timeout_s)) <= 0)
		return error_set(err, "timed out waiting for another dstrain process on this host "
				      "to send a file descriptor");
	if (recvmsg(fd, &message, MSG_CMSG_CLOEXEC) != (ssize_t)length) {
		take_fds(&message, NULL, -1);
		return error_set(err, "received an unexpected message instead of file descriptors "
				      "(protocol error)");
	}
	if (take_fds(&message, fds, count) < 0)
		return error_set(err, "received too few file descriptors from another dstrain "
				      "process on this host");
	return 0;
}
