/* Tests the paths between hosts. The listening host sends its token and then padding; the dialling
 * host reads both, sends padding, and waits until the other kernel has acknowledged that. */
#include "runtime/agent/path_check.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/system/clock.h"
#include "lib/system/digest.h"
#include "lib/system/fanout.h"
#include "lib/system/file.h"
#include "lib/system/sock.h"
#include "lib/system/thread.h"
#include "runtime/transport/handshake.h"
#include "runtime/transport/tcp_path.h"

enum { TOKEN_BYTES = 16, OPEN_MAX_SOCKETS = 256 };

static const double dial_s = 4;	    /* at least three SYNs */
static const double transfer_s = 3; /* for the token, and again for the padding */
static const double poll_s = 0.01;

struct path_server {
	int listener;
	char token[TOKEN_BYTES + 1];
	int sockets[OPEN_MAX_SOCKETS]; /* the latest ones, kept open to receive padding */
};

struct path_dials {
	const struct json *targets;
	struct json **results; /* one for each target */
};

/* A new socket's buffer has room for these few bytes. The dialling side reports any loss. */
static void path_send(int fd, void *bytes, size_t length)
{
	sock_write(fd, &(struct iovec){ bytes, length }, 1, IGNORE_ERROR);
}

static void *path_serve(void *arg)
{
	struct path_server *server = arg;
	struct pollfd listener = { .fd = server->listener, .events = POLLIN };
	char padding[HANDSHAKE_PADDING_MAX] = { 0 };

	for (size_t i = 0; poll(&listener, 1, -1) >= 0; i = (i + 1) % OPEN_MAX_SOCKETS) {
		file_close(&server->sockets[i]);
		server->sockets[i] = sock_accept(server->listener);
		if (server->sockets[i] < 0)
			continue;
		path_send(server->sockets[i], server->token, TOKEN_BYTES);
		path_send(server->sockets[i], padding, sizeof(padding));
	}
	return NULL;
}

int path_check_listen(const char *address, const char *ports, struct json *facts, struct error *err)
{
	struct path_server *server;
	uint16_t port = 0;
	uint64_t token;
	int listener;

	if (random_bytes(&token, sizeof(token), err) < 0 ||
	    sock_listen_among(&listener, address, ports, &port, err) < 0)
		return -1;
	server = xcalloc(1, sizeof(*server));
	server->listener = listener;
	snprintf(server->token, sizeof(server->token), "%016" PRIx64, token);
	memset(server->sockets, -1, sizeof(server->sockets));
	if (thread_start_detached(path_serve, server, err) < 0) {
		file_close(&listener);
		free(server);
		return -1;
	}
	json_add_text(facts, "address", address);
	json_add_count(facts, "port", port);
	json_add_text(facts, "token", server->token);
	return 0;
}

/* 1: complete; 0: the deadline has passed; -1: the connection is lost. */
static int path_receive(int fd, char *bytes, size_t length, double deadline, struct error *err)
{
	struct pollfd readable = { .fd = fd, .events = POLLIN };

	for (size_t done = 0; done < length;) {
		long got;

		if (poll(&readable, 1, clock_poll_ms(deadline)) == 0)
			return 0;
		got = sock_read(fd, bytes + done, length - done, err);
		if (got < 0)
			return -1;
		done += (size_t)got;
	}
	return 1;
}

static int path_exchange(int fd, const char *token, struct json *result, struct error *err)
{
	char bytes[HANDSHAKE_PADDING_MAX] = { 0 };
	int got = path_receive(fd, bytes, TOKEN_BYTES, clock_now() + transfer_s, err);
	double deadline = clock_now() + transfer_s;

	if (got <= 0)
		return got < 0 ? -1 : error_set(err, "connected, but received no response");
	if (strcmp(bytes, token) != 0)
		return error_set(err, "this address leads to another machine or service, not to "
				      "the expected host");
	path_send(fd, bytes, sizeof(bytes));
	got = path_receive(fd, bytes, sizeof(bytes), deadline, err);
	if (got < 0)
		return -1;
	while (sock_unsent(fd) > 0 && clock_now() < deadline)
		clock_sleep(poll_s);
	if (got > 0 && sock_unsent(fd) == 0)
		return 0;
	json_add_count(result, "mtu", tcp_path_mtu(fd));
	return error_set(err, SOCK_MTU_PROBLEM, tcp_path_mtu(fd));
}

static int path_dial_one(void *arg, size_t i, struct error *err)
{
	const struct path_dials *dials = arg;
	const struct json *target = json_at(dials->targets, i);
	const char *token = json_get_text(target, "token");
	uint16_t port = (uint16_t)json_get_count(target, "port", 0);
	struct json *result = dials->results[i] = json_object_new();
	double began = clock_now();
	int fd = -1, status;

	status = sock_connect(&fd, json_get_text_or(target, "address", ""), port, began + dial_s,
			      err);
	json_add_real(result, "seconds", clock_now() - began);
	if (status < 0 || path_exchange(fd, token ? token : "", result, err) < 0)
		json_add_text(result, "problem", err->text);
	file_close(&fd);
	return 0;
}

struct json *path_check_dial(const struct json *targets)
{
	size_t count = json_size(targets);
	struct path_dials dials = { targets, xcalloc(count, sizeof(struct json *)) };
	struct json *results = json_array_new();

	fanout_all(count, count, path_dial_one, &dials, NULL, IGNORE_ERROR);
	for (size_t i = 0; i < count; i++)
		json_add(results, NULL, dials.results[i]);
	free(dials.results);
	return results;
}
