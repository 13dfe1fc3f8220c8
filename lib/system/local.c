/* Unix sockets between processes of one user. */
#define _GNU_SOURCE /* struct ucred, O_PATH */
#include "lib/system/local.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/scoped.h"
#include "lib/system/file.h"

enum { BACKLOG = 64 };

/* An address holds 108 bytes, but a path may be longer: it is replaced by one through an open
 * directory. */
static int open_address(struct sockaddr_un *at, const char *dir, const char *name,
			struct error *err)
{
	int fd = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0)
		return error_set(err, "cannot open '%s': %s", dir, strerror(errno));
	*at = (struct sockaddr_un){ .sun_family = AF_UNIX };
	snprintf(at->sun_path, sizeof(at->sun_path), "/proc/self/fd/%d/%s", fd, name);
	return fd;
}

/* Other users cannot connect: the file's mode is set before the socket listens. */
static int listen_at(int fd, int place, const char *name, const struct sockaddr_un *at)
{
	struct stat old;

	if (fstatat(place, name, &old, AT_SYMLINK_NOFOLLOW) == 0 && S_ISSOCK(old.st_mode))
		unlinkat(place, name, 0);
	if (bind(fd, (const struct sockaddr *)at, sizeof(*at)) < 0 ||
	    fchmodat(place, name, 0600, 0) < 0)
		return -1;
	return listen(fd, BACKLOG);
}

static int open_socket(int *out, const char *dir, const char *name, bool listens, struct error *err)
{
	struct sockaddr_un at;
	SCOPED(file_close) int place = open_address(&at, dir, name, err);
	int fd, status;

	if (place < 0)
		return -1;
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0)
		status = -1;
	else if (listens)
		status = listen_at(fd, place, name, &at);
	else
		status = connect(fd, (struct sockaddr *)&at, sizeof(at));
	if (status < 0) {
		error_set(err, "cannot %s '%s/%s': %s", listens ? "listen on" : "connect to", dir,
			  name, strerror(errno));
		file_close(&fd);
	} else {
		*out = fd;
	}
	return status;
}

int local_listen(int *out, const char *dir, const char *name, struct error *err)
{
	return open_socket(out, dir, name, true, err);
}

int local_connect(int *out, const char *dir, const char *name, struct error *err)
{
	return open_socket(out, dir, name, false, err);
}

bool local_send(int fd, const void *bytes, size_t length)
{
	for (const char *from = bytes; length > 0;) {
		ssize_t sent = send(fd, from, length, MSG_NOSIGNAL);

		if (sent < 0 && errno != EINTR)
			return false;
		from += sent > 0 ? sent : 0;
		length -= sent > 0 ? (size_t)sent : 0;
	}
	return true;
}

int local_peer_pid(int fd)
{
	struct ucred peer = { 0 };
	socklen_t length = sizeof(peer);

	getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &length);
	return (int)peer.pid;
}

bool local_peer_is_ours(int fd)
{
	struct ucred peer = { 0 };
	socklen_t length = sizeof(peer);

	return getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &length) == 0 &&
	       peer.uid == geteuid();
}
