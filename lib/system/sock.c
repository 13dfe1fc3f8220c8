/* Stream sockets between numeric addresses. */
#define _GNU_SOURCE /* accept4 */
#include "lib/system/sock.h"

#include <arpa/inet.h>
#include <errno.h>
#include <limits.h>
#include <linux/sockios.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/system/clock.h"

#ifndef TCP_RTO_MAX_MS /* since Linux 6.15 */
#define TCP_RTO_MAX_MS 44
#endif

enum { BACKLOG = 512 };

struct endpoint {
	struct sockaddr_storage at;
	socklen_t length;
};

static int resolve(struct endpoint *out, const char *address, uint16_t port, struct error *err)
{
	const struct addrinfo hints = { .ai_flags = AI_NUMERICHOST | AI_NUMERICSERV,
					.ai_socktype = SOCK_STREAM };
	struct addrinfo *found;
	char service[8];

	snprintf(service, sizeof(service), "%u", port);
	if (address[0] == '\0' || getaddrinfo(address, service, &hints, &found) != 0)
		return error_set(err, "'%s' is not a numeric address", address);
	memcpy(&out->at, found->ai_addr, found->ai_addrlen);
	out->length = found->ai_addrlen;
	freeaddrinfo(found);
	return 0;
}

static void sock_prepare(int fd)
{
	const int on = 1;

	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
}

/* Loopback has no congestion, and pacing only costs timer interrupts. Reno does not pace and is
 * always permitted. It must be selected before connecting, since BBR turns pacing on for good. */
static int new_socket(struct endpoint *end, const char *address, uint16_t port, struct error *err)
{
	int fd;

	if (resolve(end, address, port, err) < 0)
		return -1;
	fd = socket(end->at.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0)
		return error_set(err, "cannot create a socket: %s", strerror(errno));
	sock_prepare(fd);
	if (sock_is_loopback(address))
		setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, "reno", 4);
	return fd;
}

static uint16_t port_of(const struct sockaddr_storage *at)
{
	if (at->ss_family == AF_INET6)
		return ntohs(((const struct sockaddr_in6 *)(const void *)at)->sin6_port);
	return ntohs(((const struct sockaddr_in *)(const void *)at)->sin_port);
}

int sock_listen(int *out, const char *address, uint16_t *port, struct error *err)
{
	const int on = 1;
	struct endpoint end;
	int fd = new_socket(&end, address, *port, err);

	if (fd < 0)
		return -1;
	setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
	if (bind(fd, (struct sockaddr *)&end.at, end.length) < 0 || listen(fd, BACKLOG) < 0 ||
	    getsockname(fd, (struct sockaddr *)&end.at, &end.length) < 0) {
		error_set(err, "cannot listen on '%s', port %u: %s", address, *port,
			  strerror(errno));
		close(fd);
		return -1;
	}
	*port = port_of(&end.at);
	*out = fd;
	return 0;
}

bool sock_is_port_range(const char *text)
{
	unsigned low, high;
	char rest;
	int fields = sscanf(text, "%5u-%5u%c", &low, &high, &rest);

	if (fields == 1 && strspn(text, "0123456789") == strlen(text))
		return low <= 65535 && strlen(text) <= 5;
	return fields == 2 && low > 0 && low <= high && high <= 65535;
}

const char *sock_ports(const char *ports, unsigned *low, unsigned *high)
{
	const char *comma = strchr(ports, ',');

	*low = 0;
	if (sscanf(ports, "%5u-%5u", low, high) < 2)
		*high = *low;
	return comma ? comma + 1 : "";
}

int sock_listen_among(int *out, const char *address, const char *ports, uint16_t *port,
		      struct error *err)
{
	unsigned at, high;

	do {
		for (ports = sock_ports(ports, &at, &high); at <= high; at++) {
			*port = (uint16_t)at;
			if (sock_listen(out, address, port, err) == 0)
				return 0;
		}
	} while (*ports);
	return -1;
}

int sock_accept(int listener)
{
	int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);

	if (fd >= 0)
		sock_prepare(fd);
	return fd;
}

int sock_dial(int *out, const char *address, uint16_t port, struct error *err)
{
	struct endpoint end;
	int fd = new_socket(&end, address, port, err);

	if (fd < 0)
		return -1;
	if (connect(fd, (struct sockaddr *)&end.at, end.length) < 0 && errno != EINPROGRESS) {
		error_set(err, "cannot connect: %s", strerror(errno));
		close(fd);
		return -1;
	}
	*out = fd;
	return 0;
}

int sock_connected(int fd, struct error *err)
{
	int problem = 0;
	socklen_t length = sizeof(problem);

	if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &problem, &length) < 0)
		problem = errno;
	if (problem)
		error_set(err, "cannot connect: %s", strerror(problem));
	errno = problem; /* shows a keeper that its coordinator has ended */
	return problem ? -1 : 0;
}

int sock_connect(int *out, const char *address, uint16_t port, double deadline, struct error *err)
{
	struct pollfd wait = { .events = POLLOUT };
	int ready;

	if (sock_dial(&wait.fd, address, port, err) < 0)
		return -1;
	do {
		ready = poll(&wait, 1, clock_poll_ms(deadline));
	} while (ready < 0 && errno == EINTR);
	if (ready == 0)
		error_set(err, "cannot connect: timed out");
	if (ready == 0 || sock_connected(wait.fd, err) < 0) {
		close(wait.fd);
		return -1;
	}
	*out = wait.fd;
	return 0;
}

static bool try_again(void)
{
	return errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR;
}

long sock_read(int fd, void *bytes, size_t length, struct error *err)
{
	ssize_t got = recv(fd, bytes, length, 0);

	if (got > 0)
		return got;
	if (got == 0)
		return error_set(err, "connection closed");
	return try_again() ? 0 : error_set(err, "%s", strerror(errno));
}

long sock_write(int fd, const struct iovec *parts, int count, struct error *err)
{
	const struct msghdr message = { .msg_iov = (struct iovec *)(uintptr_t)parts,
					.msg_iovlen = (size_t)count };
	ssize_t put = sendmsg(fd, &message, MSG_NOSIGNAL);

	if (put >= 0)
		return put;
	return try_again() ? 0 : error_set(err, "%s", strerror(errno));
}

/* TCP doubles its pause with each attempt to resend: a link that was down for 10 s would stay idle
 * for up to 10 s more. Longer round trips than this are none on which heartbeats arrive in time. */
static void resend_often(int fd)
{
	const int pause_ms = 2000;

	setsockopt(fd, IPPROTO_TCP, TCP_RTO_MAX_MS, &pause_ms, sizeof(pause_ms));
}

void sock_watch(int fd, double seconds)
{
	const int most_s = 32767; /* the kernel's limit for both options in seconds */
	int idle_s = seconds / 2 < 1 ? 1 : seconds / 2 > most_s ? most_s : (int)(seconds / 2);
	int interval_s = idle_s / 4 < 1 ? 1 : idle_s / 4;
	int unanswered_ms = seconds * 1e3 > INT_MAX ? INT_MAX : (int)(seconds * 1e3);

	setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof(idle_s));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s, sizeof(interval_s));
	setsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &unanswered_ms, sizeof(unanswered_ms));
	resend_often(fd); /* with the option above; else the number of attempts is the limit */
}

double sock_silence(double outage_s)
{
	return 2 * outage_s + 1;
}

size_t sock_unsent(int fd)
{
	int bytes = 0;

	return ioctl(fd, SIOCOUTQ, &bytes) == 0 && bytes > 0 ? (size_t)bytes : 0;
}

void sock_end(int fd)
{
	shutdown(fd, SHUT_WR);
}

bool sock_is_loopback(const char *address)
{
	struct in6_addr raw;

	if (inet_pton(AF_INET6, address, &raw) != 1)
		return strncmp(address, "127.", 4) == 0;
	return IN6_IS_ADDR_LOOPBACK(&raw) || (IN6_IS_ADDR_V4MAPPED(&raw) && raw.s6_addr[12] == 127);
}

char *sock_describe(const char *address, uint16_t port, const char *public_address,
		    uint16_t public_port)
{
	if (!public_address || !public_address[0])
		return xasprintf("%s, port %u", address, port);
	if (public_port == port)
		return xasprintf("%s or %s, port %u", address, public_address, port);
	return xasprintf("%s or %s, port %u or %u", address, public_address, port, public_port);
}

char *sock_peer_name(char out[SOCK_NAME], int fd)
{
	struct sockaddr_storage at = { 0 };
	socklen_t length = sizeof(at);
	char host[SOCK_NAME - 10];

	if (getpeername(fd, (struct sockaddr *)&at, &length) < 0 ||
	    getnameinfo((struct sockaddr *)&at, length, host, sizeof(host), NULL, 0,
			NI_NUMERICHOST) != 0)
		snprintf(out, SOCK_NAME, "?");
	else
		snprintf(out, SOCK_NAME, strchr(host, ':') ? "[%s]:%u" : "%s:%u", host,
			 port_of(&at));
	return out;
}
