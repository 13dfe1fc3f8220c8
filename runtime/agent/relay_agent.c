/* The service `relay`: one end of a connection that goes through the orchestrator. */
#include "runtime/agent/relay_agent.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdint.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/stream/pump.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"
#include "lib/system/sock.h"
#include "runtime/agent/confinement.h"
#include "runtime/agent/service.h"

static const double patience_s = 60; /* for the connection */

static int relay_accept(int *fd, struct error *err)
{
	struct pollfd listener = { .events = POLLIN };
	struct json *reply;
	uint16_t port = 0;

	if (sock_listen(&listener.fd, "127.0.0.1", &port, err) < 0) {
		service_send_text(STDOUT_FILENO, "error", err->text);
		return -1;
	}
	reply = json_object_new();
	json_add_count(reply, "port", port);
	service_send(STDOUT_FILENO, reply);
	poll(&listener, 1, (int)(patience_s * 1000));
	*fd = sock_accept(listener.fd);
	close(listener.fd);
	return *fd < 0 ? error_set(err, "timed out waiting for a rank to connect to the relay") : 0;
}

/* Connects only when the first bytes arrive, as the rank limits the time of a handshake. */
static int relay_connect(int *fd, const char *address, uint16_t port, struct error *err)
{
	struct pollfd input = { .fd = STDIN_FILENO, .events = POLLIN };

	if (!confinement_allows_port(address, port)) {
		error_set(err, "no rank of the run listens on %s port %u", address, port);
		service_send_text(STDOUT_FILENO, "error", err->text);
		return -1;
	}
	service_send(STDOUT_FILENO, json_object_new());
	if (poll(&input, 1, (int)(patience_s * 1000)) == 0)
		return error_set(err, "timed out waiting for a rank to connect to the relay");
	return sock_connect(fd, address, port, clock_now() + patience_s, err);
}

static void unblock(int fd)
{
	fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) | O_NONBLOCK);
}

/* The buffer of stdin holds no bytes of the connection, as they are sent only after the reply. */
int relay_agent_main(void)
{
	SCOPED_JSON struct json *request = service_receive();
	const char *address = json_get_text(request, "address");
	uint16_t port = (uint16_t)json_get_count(request, "port", 0);
	struct pump_end streams = { STDIN_FILENO, STDOUT_FILENO };
	struct error err;
	int fd;

	if (!request)
		return -1;
	signal(SIGPIPE, SIG_IGN);
	if ((address ? relay_connect(&fd, address, port, &err) : relay_accept(&fd, &err)) < 0) {
		log_error("%s", err.text);
		return -1;
	}
	unblock(STDIN_FILENO);
	unblock(STDOUT_FILENO);
	pump_run(&streams, &(struct pump_end){ fd, fd }, -1);
	return 0;
}
