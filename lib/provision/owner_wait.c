/* Waits until the owner of a host does not need it: `dstrain owner` watches there. */
#include "lib/provision/owner_wait.h"

#include <errno.h>
#include <poll.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/host_session.h"
#include "lib/system/file.h"
#include "lib/system/process.h"

enum { LOOK_MS = 200, PIECE_BYTES = 4096, MOST_BYTES = 1 << 16 };

static const char reply[] = "owner ", is_free[] = "free";

/* Reads what there is. False: the stream has ended. */
static bool owner_wait_read(int *fd, struct buf *into)
{
	ssize_t got = read(*fd, buf_reserve(into, PIECE_BYTES), PIECE_BYTES);

	if (got > 0)
		into->length += (size_t)got;
	else if (got == 0 || (errno != EAGAIN && errno != EINTR))
		file_close(fd);
	return *fd >= 0 && into->length < MOST_BYTES;
}

/* Cuts the next answer off: login shells may print other lines. NULL: none is complete yet. */
static char *next_reply(struct buf *said)
{
	const char *end;

	while ((end = memchr(said->data ? said->data : "", '\n', said->length))) {
		size_t length = (size_t)(end - said->data);
		char *line = xstrndup(said->data, length);

		said->length -= length + 1;
		memmove(said->data, end + 1, said->length);
		if (strncmp(line, reply, strlen(reply)) == 0)
			return line;
		free(line);
	}
	return NULL;
}

int owner_wait(struct host_session *session, const volatile int *stop,
	       void (*notify)(void *arg, const char *why), void *arg, struct error *err)
{
	struct process process = { 0 };
	struct buf said = { 0 }, errors = { 0 };
	bool open = true, found = false;
	char *line;

	if (host_session_start(session, "owner", &process, err) < 0)
		return -1;
	while (open && !found && !*stop) {
		struct pollfd ready[] = { { .fd = process.out, .events = POLLIN },
					  { .fd = process.err, .events = POLLIN } };

		if (poll(ready, ARRAY_SIZE(ready), LOOK_MS) <= 0)
			continue;
		if (ready[1].revents)
			owner_wait_read(&process.err, &errors);
		if (ready[0].revents)
			open = owner_wait_read(&process.out, &said);
		while (!found && (line = next_reply(&said))) {
			found = strcmp(line + strlen(reply), is_free) == 0;
			if (!found)
				notify(arg, line + strlen(reply));
			free(line);
		}
	}
	process_release(&process);
	buf_release(&said);
	buf_release(&errors);
	return found ? 0
		     : error_set(err,
				 "host '%s' is reserved for its local user; see `owner:` in the "
				 "hosts file",
				 session->host->name);
}
