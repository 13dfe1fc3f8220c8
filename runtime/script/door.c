/* The sockets through which an unchanged script reaches its rank. */
#define _GNU_SOURCE /* accept4, pipe2 */
#include "runtime/script/door.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/scoped.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"
#include "lib/system/local.h"
#include "lib/system/sock.h"

int door_open(struct door *door, struct error *err)
{
	struct sockaddr_un address = { .sun_family = AF_UNIX };
	size_t length = offsetof(struct sockaddr_un, sun_path) + 1;
	uint64_t drawn;

	*door = (struct door){ .listener = -1, .master = -1, .wake = { -1, -1 } };
	if (random_bytes(&drawn, sizeof(drawn), err) < 0)
		return -1;
	length += (size_t)snprintf(door->name, sizeof(door->name), "dstrain-%016" PRIx64, drawn);
	memcpy(address.sun_path + 1, door->name, sizeof(door->name));
	door->listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (door->listener < 0 ||
	    bind(door->listener, (struct sockaddr *)&address, (socklen_t)length) < 0 ||
	    listen(door->listener, 4) < 0 || pipe2(door->wake, O_CLOEXEC) < 0)
		return error_set(err, "cannot create a socket for the script: %s", strerror(errno));
	return sock_listen(&door->master, "127.0.0.1", &door->master_port, err);
}

static int accept_own_user(int listener)
{
	int socket = accept4(listener, NULL, NULL, SOCK_CLOEXEC);

	if (socket >= 0 && !local_peer_is_ours(socket))
		file_close(&socket);
	return socket;
}

/* True if a process of our user is connected to the port. PyTorch stays connected while it waits
 * for a reply, and may use an IPv6 socket. */
static bool has_own_client(uint16_t port)
{
	SCOPED_BUF struct buf table = { 0 };
	unsigned remote, user;
	char *rest;

	if (file_read(&table, "/proc/net/tcp", SIZE_MAX / 2, IGNORE_ERROR) < 0 || !table.length)
		return true;
	file_read(&table, "/proc/net/tcp6", SIZE_MAX / 2, IGNORE_ERROR);
	for (char *row = strtok_r(table.data, "\n", &rest); row; row = strtok_r(NULL, "\n", &rest))
		if (sscanf(row, "%*s %*s %*[^:]:%x 01 %*s %*s %*s %u", &remote, &user) == 2 &&
		    remote == port && user == geteuid())
			return true;
	return false;
}

int door_accept(struct door *door, int *socket, struct error *err)
{
	struct pollfd polled[] = { { .fd = door->listener, .events = POLLIN },
				   { .fd = door->master, .events = POLLIN },
				   { .fd = door->wake[0], .events = POLLIN } };

	while ((*socket = accept_own_user(door->listener)) < 0 && !polled[2].revents) {
		int client = accept4(door->master, NULL, NULL, SOCK_CLOEXEC);
		bool bypasses = client >= 0 && has_own_client(door->master_port);

		file_close(&client);
		if (bypasses)
			return error_set(
				err, "the script connected to MASTER_PORT instead of dstrain's "
				     "process group; extend PYTHONPATH instead of replacing it, as "
				     "in PYTHONPATH=.:$PYTHONPATH, and do not start Python with "
				     "-E, -I or -S; or run the script with --launch");
		if (poll(polled, 3, -1) < 0 && errno != EINTR)
			return error_set(err, "cannot wait for the script: %s", strerror(errno));
	}
	file_close(&door->listener);
	file_close(&door->master);
	return *socket >= 0;
}

void door_close(struct door *door)
{
	file_close(&door->wake[1]);
}

void door_release(struct door *door)
{
	file_close(&door->listener);
	file_close(&door->master);
	file_close(&door->wake[0]);
	file_close(&door->wake[1]);
}
