/* Tests the paths between hosts. The dialling host sends a greeting with the password, and the
 * listening host replies with its token. Both follow that with padding, in separate packets. */
#include "runtime/agent/path_check.h"

#include <inttypes.h>
#include <math.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/clock.h"
#include "lib/system/digest.h"
#include "lib/system/fanout.h"
#include "lib/system/file.h"
#include "lib/system/sock.h"
#include "lib/system/thread.h"
#include "runtime/agent/address.h"
#include "runtime/agent/service.h"
#include "runtime/transport/handshake.h"
#include "runtime/transport/tcp_path.h"

enum { TOKEN_BYTES = 16, GREETING_BYTES = 48, BULK_BYTES = 256 << 10, MAX_CONNECTIONS = 256 };
enum { IDLE_S = 120 }; /* without a request, after which the SSH connection counts as lost */

static const double transfer_s = 3; /* for the token, and again for the padding */
static const double measure_s = 0.2;
static const double poll_s = 0.005;

/* Lives until the process ends. */
struct path_server {
	int listener;
	char password[TOKEN_BYTES + 1], token[TOKEN_BYTES + 1];
	atomic_int connections;
	size_t hosts;
	atomic_bool *connected; /* [hosts]: a dial has succeeded, in either direction */
};

struct path_client {
	struct path_server *server;
	int fd;
};

struct path_dials {
	struct path_server *server;
	const struct json *request;
	struct json **results; /* one for each target */
};

static bool path_wait(int fd, short events, double deadline)
{
	return poll(&(struct pollfd){ .fd = fd, .events = events }, 1, clock_poll_ms(deadline)) > 0;
}

/* A new socket's buffer takes a greeting and its padding whole. */
static long path_send(int fd, void *bytes, size_t length)
{
	return sock_write(fd, &(struct iovec){ bytes, length }, 1, IGNORE_ERROR);
}

/* 1: complete; 0: the deadline has passed; -1: the connection is lost. */
static int path_receive(int fd, char *bytes, size_t length, double deadline, struct error *err)
{
	for (size_t done = 0; done < length;) {
		long got;

		if (!path_wait(fd, POLLIN, deadline))
			return 0;
		got = sock_read(fd, bytes + done, length - done, err);
		if (got < 0)
			return -1;
		done += (size_t)got;
	}
	return 1;
}

/* For a measurement, sends until the peer closes the connection. */
static void path_respond(struct path_server *server, int fd)
{
	SCOPED_FREE char *bytes = xcalloc(BULK_BYTES, 1);
	double deadline = clock_now() + 3 * transfer_s;
	size_t peer;
	int measures;

	if (path_receive(fd, bytes, GREETING_BYTES, deadline, IGNORE_ERROR) <= 0 ||
	    memcmp(bytes, server->password, TOKEN_BYTES) != 0 ||
	    sscanf(bytes + TOKEN_BYTES, "%9zu %1d", &peer, &measures) != 2 || peer >= server->hosts)
		return;
	server->connected[peer] = true;
	path_send(fd, server->token, TOKEN_BYTES);
	path_send(fd, bytes, HANDSHAKE_PADDING_MAX);
	path_receive(fd, bytes, HANDSHAKE_PADDING_MAX, deadline, IGNORE_ERROR);
	while (measures && clock_now() < deadline && path_send(fd, bytes, BULK_BYTES) >= 0)
		path_wait(fd, POLLOUT, deadline);
}

static void *path_client_main(void *arg)
{
	SCOPED_FREE struct path_client *client = arg;

	path_respond(client->server, client->fd);
	file_close(&client->fd);
	client->server->connections--;
	return NULL;
}

static void *path_serve(void *arg)
{
	struct path_server *server = arg;

	while (poll(&(struct pollfd){ .fd = server->listener, .events = POLLIN }, 1, -1) != 0) {
		int fd = server->connections < MAX_CONNECTIONS ? sock_accept(server->listener) : -1;
		struct path_client *client;

		if (fd < 0) {
			clock_sleep(poll_s);
			continue;
		}
		client = xmalloc(sizeof(*client));
		*client = (struct path_client){ server, fd };
		server->connections++;
		if (thread_start_detached(path_client_main, client, IGNORE_ERROR) < 0)
			path_client_main(client);
	}
	return NULL;
}

static struct path_server *path_listen(const struct json *request, struct json *reply,
				       struct error *err)
{
	SCOPED_FREE struct path_server *server = xcalloc(1, sizeof(*server));
	uint64_t secrets[2];

	if (random_bytes(secrets, sizeof(secrets), err) < 0 ||
	    address_listen(&server->listener, request, reply, err) < 0)
		return NULL;
	snprintf(server->password, sizeof(server->password), "%016" PRIx64, secrets[0]);
	snprintf(server->token, sizeof(server->token), "%016" PRIx64, secrets[1]);
	server->hosts = json_get_count(request, "hosts", 0);
	server->connected = xcalloc(server->hosts, sizeof(*server->connected));
	if (thread_start_detached(path_serve, server, err) < 0) {
		file_close(&server->listener);
		free(server->connected);
		return NULL;
	}
	json_add_text(reply, "password", server->password);
	json_add_text(reply, "token", server->token);
	json_add(reply, "interfaces", address_list());
	return TAKE(server);
}

static atomic_bool *path_connected(const struct path_dials *dials, const struct json *target)
{
	return &dials->server->connected[json_get_count(target, "id", 0)];
}

static int path_connect(int *fd, const struct path_dials *dials, const struct json *target,
			struct error *err)
{
	double deadline = clock_now() + json_get_real(dials->request, "timeout_s", 0);
	bool is_thorough = json_get_bool(dials->request, "is_thorough", false);

	if (sock_dial(fd, json_get_text(target, "address"),
		      (uint16_t)json_get_count(target, "port", 0), err) < 0)
		return -1;
	while (!path_wait(*fd, POLLOUT, clock_now() + 4 * poll_s))
		if (clock_now() > deadline || (!is_thorough && *path_connected(dials, target)))
			return error_set(err, "cannot connect: timed out");
	return sock_connected(*fd, err);
}

static int path_greet(int fd, const struct path_dials *dials, const struct json *target,
		      struct error *err)
{
	char bytes[HANDSHAKE_PADDING_MAX] = { 0 }, token[TOKEN_BYTES + 1] = "";

	snprintf(bytes, sizeof(bytes), "%s %llu %d", json_get_text(target, "password"),
		 json_get_count(dials->request, "id", 0),
		 json_get_bool(dials->request, "measures", false));
	path_send(fd, bytes, GREETING_BYTES);
	path_send(fd, bytes, sizeof(bytes));
	if (path_receive(fd, token, TOKEN_BYTES, clock_now() + transfer_s, err) == 0)
		return error_set(err, "connected, but received no response");
	if (!json_has_text(target, "token", token))
		return error_set(err, "this address leads to another machine or service, not to "
				      "the expected host");
	*path_connected(dials, target) = true;
	return 0;
}

static int path_await_padding(int fd, struct json *result, struct error *err)
{
	char bytes[HANDSHAKE_PADDING_MAX];
	double deadline = clock_now() + transfer_s;
	int got = path_receive(fd, bytes, sizeof(bytes), deadline, err);

	if (got < 0)
		return -1;
	while (sock_unsent(fd) > 0 && clock_now() < deadline)
		clock_sleep(poll_s);
	if (got > 0 && sock_unsent(fd) == 0)
		return 0;
	json_add_count(result, "mtu", tcp_path_mtu(fd));
	return error_set(err, SOCK_MTU_PROBLEM, tcp_path_mtu(fd));
}

/* Allows a few round trips for TCP's slow start. */
static double path_measure(int fd, double round_trip_s)
{
	SCOPED_FREE char *bytes = xmalloc(BULK_BYTES);
	double seconds = measure_s + fmin(6 * round_trip_s, 1), deadline = clock_now() + seconds;
	double received = HANDSHAKE_PADDING_MAX;
	long got;

	while (clock_now() < deadline && path_wait(fd, POLLIN, deadline) &&
	       (got = sock_read(fd, bytes, BULK_BYTES, IGNORE_ERROR)) >= 0)
		received += (double)got;
	return received / seconds;
}

static void path_dial_one(void *arg, size_t i)
{
	const struct path_dials *dials = arg;
	const struct json *target = json_at(json_get(dials->request, "targets"), i);
	struct json *result = dials->results[i] = json_object_new();
	SCOPED(file_close) int fd = -1;
	struct error err;
	double began = clock_now();
	int status = path_connect(&fd, dials, target, &err);
	double seconds = clock_now() - began;

	json_copy_member(result, target, "id");
	json_copy_member(result, target, "address");
	json_add_real(result, "seconds", seconds);
	if (status < 0 || path_greet(fd, dials, target, &err) < 0 ||
	    path_await_padding(fd, result, &err) < 0)
		json_add_text(result, "problem", err.text);
	else if (json_get_bool(dials->request, "measures", false))
		json_add_real(result, "bytes_per_s", path_measure(fd, seconds));
}

static void path_dial(struct path_server *server, const struct json *request, struct json *results)
{
	size_t count = json_size(json_get(request, "targets"));
	struct path_dials dials = { server, request, xcalloc(count, sizeof(struct json *)) };

	fanout_each(count, count, path_dial_one, &dials);
	for (size_t i = 0; i < count; i++)
		json_add(results, NULL, dials.results[i]);
	free(dials.results);
}

int path_check_main(void)
{
	struct path_server *server = NULL;
	struct json *request;

	for (alarm(IDLE_S); (request = service_receive()); alarm(IDLE_S)) {
		struct json *reply = json_object_new();
		struct error err;

		if (server && json_get(request, "targets")) {
			path_dial(server, request, json_add_array(reply, "results"));
		} else if (!(server = path_listen(request, reply, &err))) {
			json_add_text(reply, "problem", err.text);
			json_add_bool(reply, "has_remedy", err.kind == ERROR_LOOPBACK);
		}
		json_free(request);
		if (service_send(STDOUT_FILENO, reply) < 0)
			return -1;
	}
	return 0;
}
