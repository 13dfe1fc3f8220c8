/* Resolves names, opens TCP connections and waits for them, within a deadline. */
#include <errno.h>
#include <libssh2.h>
#include <math.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/ssh/ssh.h"
#include "lib/ssh/ssh_master.h"
#include "lib/ssh/ssh_session.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/sock.h"
#include "lib/system/thread.h"

#define DEAD_S	15.0 /* without an answer of the server's machine */
#define REPLY_S 2.0  /* time to reach a server that has answered before: four attempts */

/* getaddrinfo has no deadline, so it runs on a thread of its own that may outlive the wait. */
struct lookup {
	pthread_mutex_t lock;
	pthread_cond_t changed;
	char *name;
	char port[8];
	int family;
	atomic_int owners; /* the thread and the caller */
	bool done;	   /* under lock */
	int status;
	struct addrinfo *found;
};

void ssh_flush(struct ssh *ssh)
{
	while (ssh->outgoing.length && !ssh->lost[0]) {
		ssize_t sent = send(ssh->fd, ssh->outgoing.data, ssh->outgoing.length,
				    MSG_NOSIGNAL | MSG_DONTWAIT);

		if (sent >= 0) {
			buf_consume(&ssh->outgoing, (size_t)sent);
		} else if (errno == EAGAIN || errno == EWOULDBLOCK) {
			return;
		} else if (errno != EINTR) {
			snprintf(ssh->lost, sizeof(ssh->lost), "%s", strerror(errno));
		}
	}
}

const char *ssh_reason(struct ssh *ssh)
{
	char *text = NULL;

	if (ssh->lost[0])
		return ssh->lost;
	libssh2_session_last_error(ssh->session, &text, NULL, 0);
	return text && text[0] ? text : "unknown reason";
}

int ssh_await(struct pollfd *one, struct ssh_wait until)
{
	int ready;

	do {
		double glance = clock_now() + SSH_STOP_POLL_S;

		ready = poll(one, 1,
			     clock_poll_ms(until.stop && glance < until.deadline ? glance
										 : until.deadline));
	} while (ready <= 0 && clock_now() < until.deadline && !ssh_is_stopped(until));
	return ready > 0;
}

int ssh_settle(struct ssh *ssh, const char *what, struct error *err)
{
	struct pollfd ready = { .fd = ssh->fd, .events = POLLIN };

	ssh_flush(ssh);
	if (ssh->lost[0])
		return error_set(err, "connection %s while %s", ssh->lost, what);
	if (ssh->outgoing.length)
		ready.events |= POLLOUT;
	if (ssh_is_stopped(ssh->until))
		return error_set(err, "interrupted");
	if (clock_now() >= ssh->until.deadline)
		return error_set(err, "timed out after %g s while %s", ssh->host->connect_timeout_s,
				 what);
	ssh_await(&ready, ssh->until);
	return 0;
}

static void lookup_drop(struct lookup *lookup)
{
	if (--lookup->owners > 0)
		return;
	if (lookup->found)
		freeaddrinfo(lookup->found);
	pthread_cond_destroy(&lookup->changed);
	pthread_mutex_destroy(&lookup->lock);
	free(lookup->name);
	free(lookup);
}

static void *look_up(void *arg)
{
	struct lookup *lookup = arg;
	struct addrinfo wanted = { .ai_family = lookup->family, .ai_socktype = SOCK_STREAM };
	struct addrinfo *found = NULL;
	int status = getaddrinfo(lookup->name, lookup->port, &wanted, &found);

	pthread_mutex_lock(&lookup->lock);
	lookup->status = status;
	lookup->found = status == 0 ? found : NULL;
	lookup->done = true;
	pthread_cond_signal(&lookup->changed);
	pthread_mutex_unlock(&lookup->lock);
	lookup_drop(lookup);
	return NULL;
}

static struct lookup *lookup_start(const struct host *host)
{
	struct lookup *lookup = xcalloc(1, sizeof(*lookup));

	pthread_mutex_init(&lookup->lock, NULL);
	clock_cond_init(&lookup->changed);
	lookup->name = xstrdup(host->address);
	snprintf(lookup->port, sizeof(lookup->port), "%u", (unsigned)host->port);
	lookup->family = host->address_family;
	lookup->owners = 2;
	if (thread_start_detached(look_up, lookup, IGNORE_ERROR) < 0)
		look_up(lookup);
	return lookup;
}

static int lookup_wait(struct lookup *lookup, struct ssh_wait until, struct error *err)
{
	int status = 0;

	pthread_mutex_lock(&lookup->lock);
	while (!lookup->done && clock_now() < until.deadline && !ssh_is_stopped(until))
		thread_wait(&lookup->changed, &lookup->lock,
			    fmin(clock_now() + SSH_STOP_POLL_S, until.deadline));
	if (ssh_is_stopped(until))
		status = error_set(err, "interrupted");
	else if (!lookup->done)
		status = error_set(err, "cannot resolve hostname '%s': DNS lookup timed out",
				   lookup->name);
	else if (lookup->status != 0)
		status = error_set(err, "cannot resolve hostname '%s': %s", lookup->name,
				   gai_strerror(lookup->status));
	pthread_mutex_unlock(&lookup->lock);
	return status;
}

/* Enables keepalives, so that a dead peer is noticed without traffic. */
static void watch_peer(int fd, const struct host *host)
{
	int on = 1;

	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
	setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &on, sizeof(on));
	sock_watch(fd, fmax(DEAD_S, sock_silence(host->patience_s)));
}

/* Returns 0 or an errno value. */
static int finish_connect(int fd, struct ssh_wait until)
{
	struct pollfd ready = { .fd = fd, .events = POLLOUT };
	socklen_t length = sizeof(int);
	int reason = 0;

	if (!ssh_await(&ready, until))
		return ssh_is_stopped(until) ? ECANCELED : ETIMEDOUT;
	getsockopt(fd, SOL_SOCKET, SO_ERROR, &reason, &length);
	return reason;
}

/* Returns the descriptor, or -1 with errno. */
static int connect_one(const struct addrinfo *to, struct ssh_wait until)
{
	int fd = socket(to->ai_family, to->ai_socktype | SOCK_CLOEXEC | SOCK_NONBLOCK,
			to->ai_protocol);
	int reason = 0;

	if (fd < 0)
		return -1;
	if (connect(fd, to->ai_addr, to->ai_addrlen) < 0)
		reason = errno == EINPROGRESS ? finish_connect(fd, until) : errno;
	if (reason == 0)
		return fd;
	close(fd);
	errno = reason;
	return -1;
}

static int explain(const struct host *host, int reason, struct error *err)
{
	const char *advice = "";

	if (reason == ECANCELED)
		return error_set(err, "interrupted");
	if (reason == ETIMEDOUT)
		return error_set(err,
				 "connection to %s port %u timed out after %g s; check that the "
				 "host is up and not blocked by a firewall",
				 host->address, (unsigned)host->port, host->connect_timeout_s);
	if (reason == ECONNREFUSED)
		advice = "; check that an SSH server is listening on this port";
	return error_set(err, "cannot connect to %s port %u: %s%s", host->address,
			 (unsigned)host->port, strerror(reason), advice);
}

int ssh_dial(const struct host *host, struct ssh_wait until, struct error *err)
{
	struct lookup *lookup = lookup_start(host);
	int fd = -1, reason = ETIMEDOUT;
	size_t left = 0;

	if (lookup_wait(lookup, until, err) < 0)
		goto out;
	for (const struct addrinfo *to = lookup->found; to; to = to->ai_next)
		left++;
	for (const struct addrinfo *to = lookup->found; to && fd < 0; to = to->ai_next, left--) {
		double now = clock_now();
		struct ssh_wait part = { now + (until.deadline - now) / (double)left, until.stop };

		fd = connect_one(to, part);
		reason = errno;
	}
	if (fd < 0)
		explain(host, reason, err);
	else
		watch_peer(fd, host);
out:
	lookup_drop(lookup);
	return fd;
}

/* Looks the host up again. A server behind a proxy, which cannot be asked from here, counts as one
 * that answers. */
static bool accepts_connection(const struct host *host)
{
	SCOPED(file_close) int fd = -1;

	if (host->proxy_command || ssh_jumps(host))
		return true;
	fd = ssh_dial(host, (struct ssh_wait){ .deadline = clock_now() + REPLY_S }, IGNORE_ERROR);
	return fd >= 0;
}

bool ssh_is_reachable(struct ssh *ssh)
{
	struct sockaddr_storage at;
	struct addrinfo to = { .ai_socktype = SOCK_STREAM,
			       .ai_addr = (struct sockaddr *)&at,
			       .ai_addrlen = sizeof(at) };
	double end = clock_now() + REPLY_S;
	bool spent, known;
	SCOPED(file_close) int fd = -1;

	if (ssh->batch)
		return true;
	if (ssh->proxy.start)
		return ssh->proxy.is_reachable(ssh->proxy.arg);
	if (ssh->master)
		return ssh_master_serves(ssh->master) && accepts_connection(ssh->host);
	while (ssh->jump) /* only the first jump host is reachable from here */
		ssh = ssh_jump_session(ssh->jump);
	pthread_mutex_lock(&ssh->lock); /* the descriptor may change while the session is spent */
	spent = ssh->spent;
	known = !spent && getpeername(ssh->fd, to.ai_addr, &to.ai_addrlen) == 0;
	pthread_mutex_unlock(&ssh->lock);
	if (!known)
		return spent && accepts_connection(ssh->host);
	to.ai_family = at.ss_family;
	do /* reconnects, as TCP resends a lost packet much later */
		fd = connect_one(&to, (struct ssh_wait){ .deadline = clock_now() + REPLY_S / 4 });
	while (fd < 0 && errno == ETIMEDOUT && clock_now() < end);
	return fd >= 0 || errno == ECONNREFUSED;
}

char *ssh_server_address(struct ssh *ssh)
{
	struct addrinfo hints = { .ai_family = ssh->host->address_family }, *found;
	char address[SOCK_NAME] = "";

	if (!ssh->batch && !ssh_jumps(ssh->host) && !ssh->host->proxy_command &&
	    getaddrinfo(ssh->host->address, NULL, &hints, &found) == 0) {
		getnameinfo(found->ai_addr, found->ai_addrlen, address, sizeof(address), NULL, 0,
			    NI_NUMERICHOST);
		freeaddrinfo(found);
	}
	return xstrdup(address);
}
