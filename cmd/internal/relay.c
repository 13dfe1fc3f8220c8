/*
 * dstrain relay: one end, on a host, of a connection that goes through the orchestrator; not for
 * users. It prints a greeting, reads a line, "listen" or "connect ADDRESS PORT", replies with a
 * port or "ready", and from then on copies between its streams and the connection.
 */
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "cmd/cli/output.h"
#include "cmd/internal/commands.h"
#include "lib/base/error.h"
#include "lib/system/clock.h"
#include "lib/system/pump.h"
#include "lib/system/sock.h"

static const double patience_s = 60; /* for the connection */

/* Byte by byte: what follows the line belongs to the connection. */
static void relay_read_line(char *line, size_t size)
{
	size_t length = 0;

	while (length + 1 < size && read(STDIN_FILENO, &line[length], 1) == 1 &&
	       line[length] != '\n')
		length++;
	line[length] = '\0';
}

static int relay_accept(int *fd, struct error *err)
{
	struct pollfd listener = { .events = POLLIN };
	uint16_t port = 0;

	if (sock_listen(&listener.fd, "127.0.0.1", &port, err) < 0)
		return -1;
	printf("%u\n", port);
	fflush(stdout);
	poll(&listener, 1, (int)(patience_s * 1000));
	*fd = sock_accept(listener.fd);
	close(listener.fd);
	return *fd < 0 ? error_set(err, "timed out waiting for a rank to connect to the relay") : 0;
}

/* Connects only when the first bytes arrive, as the rank limits the time of a handshake. */
static int relay_connect(int *fd, const char *request, struct error *err)
{
	struct pollfd input = { .fd = STDIN_FILENO, .events = POLLIN };
	unsigned port = 0;
	char address[64];

	if (sscanf(request, "connect %63s %5u", address, &port) != 2)
		return error_set(err, "internal error: invalid relay request");
	printf("ready\n");
	fflush(stdout);
	if (poll(&input, 1, (int)(patience_s * 1000)) == 0)
		return error_set(err, "timed out waiting for a rank to connect to the relay");
	return sock_connect(fd, address, (uint16_t)port, clock_now() + patience_s, err);
}

static void unblock(int fd)
{
	fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) | O_NONBLOCK);
}

static int relay(const struct flags *flags)
{
	struct pump_end streams = { STDIN_FILENO, STDOUT_FILENO };
	char request[128];
	struct error err;
	int fd;

	(void)flags;
	signal(SIGPIPE, SIG_IGN);
	printf("relay\n");
	fflush(stdout);
	relay_read_line(request, sizeof(request));
	if ((strcmp(request, "listen") == 0 ? relay_accept(&fd, &err)
					    : relay_connect(&fd, request, &err)) < 0)
		return output_failure(EXIT_FAILED, &err);
	unblock(STDIN_FILENO);
	unblock(STDOUT_FILENO);
	pump_run(&streams, &(struct pump_end){ fd, fd }, -1);
	return EXIT_DONE;
}

const struct command relay_command = {
	.name = "relay",
	.operands = "",
	.summary = "Relay a connection between two ranks through the orchestrator",
	.hidden = true,
	.run = relay,
};
