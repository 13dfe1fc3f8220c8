/* Client of a running orchestrator's control server. */
#include "lib/rundir/control_client.h"

#include <poll.h>
#include <string.h>
#include <sys/uio.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/rundir/layout.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/local.h"
#include "lib/system/sock.h"
#include "lib/system/stop.h"

enum { READ_BYTES = 1 << 14 };

struct json *control_client_request(const char *client)
{
	struct json *question = json_object_new();

	json_add_text(question, "ask", client);
	return question;
}

int control_client_open(struct control_client *client, const char *dir, const struct json *question,
			struct error *err)
{
	SCOPED_BUF struct buf line = { 0 };
	struct iovec part;
	int status = 0;

	*client = (struct control_client){ .fd = -1 };
	if (local_connect(&client->fd, dir, RUNDIR_SOCKET, err) < 0)
		return -1;
	json_print(question, 0, &line);
	buf_add(&line, "\n", 1);
	part = (struct iovec){ line.data, line.length };
	if (!local_peer_is_ours(client->fd))
		status = error_set(err, "run '%s' belongs to another user", dir);
	else if (sock_write(client->fd, &part, 1, err) != (long)line.length)
		status = error_set(err, "the orchestrator of '%s' is not accepting requests", dir);
	if (status < 0)
		control_client_close(client);
	return status;
}

int control_client_next(struct control_client *client, double deadline, struct json **out,
			struct error *err)
{
	struct pollfd waits[] = { { .fd = client->fd, .events = POLLIN },
				  { .fd = stop_fd(), .events = POLLIN } };
	struct buf *in = &client->in;
	const char *end;

	while (!(end = memchr(buf_text(in), '\n', in->length))) {
		int ready = poll(waits, ARRAY_SIZE(waits), clock_poll_ms(deadline));
		long got;

		if (ready == 0 || stop_signal())
			return 0;
		if (ready < 0) /* such as after a suspension */
			continue;
		got = sock_read(client->fd, buf_reserve(in, READ_BYTES), READ_BYTES, err);
		if (got < 0)
			return -1;
		in->length += (size_t)got;
	}
	*out = json_parse(in->data, (size_t)(end - in->data), err);
	buf_consume(in, (size_t)(end - in->data) + 1);
	return *out ? 1 : -1;
}

void control_client_close(struct control_client *client)
{
	file_close(&client->fd);
	buf_release(&client->in);
}

bool control_client_ask(const char *dir, struct json *request, double seconds, struct json **reply)
{
	struct control_client client;
	bool reached = control_client_open(&client, dir, request, IGNORE_ERROR) == 0;

	*reply = NULL;
	if (reached)
		control_client_next(&client, clock_now() + seconds, reply, IGNORE_ERROR);
	control_client_close(&client);
	json_free(request);
	return reached;
}
