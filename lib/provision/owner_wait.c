/* Waits until a host's owner has released the host, as reported by `dstrain owner` there. */
#include "lib/provision/owner_wait.h"

#include <poll.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/host_session.h"
#include "lib/system/process.h"
#include "lib/system/process_run.h"

enum { LOOK_MS = 200, PIECE_BYTES = 4096, MOST_BYTES = 1 << 16 };

static const char reply[] = "owner ", is_free[] = "free";

/* Returns the next complete reply, or NULL. Skips other lines, which a login shell may print. */
static char *next_reply(struct buf *said)
{
	const char *end;

	while ((end = memchr(buf_text(said), '\n', said->length))) {
		size_t length = (size_t)(end - said->data);
		char *line = xstrndup(said->data, length);

		buf_consume(said, length + 1);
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
			process_read(&process.err, &errors, PIECE_BYTES);
		if (ready[0].revents)
			process_read(&process.out, &said, PIECE_BYTES);
		open = process.out >= 0 && said.length < MOST_BYTES;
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
