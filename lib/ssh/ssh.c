/* An SSH session to a host, or its srun or mpirun equivalent. */
#include "lib/ssh/ssh.h"

#include <errno.h>
#include <math.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <libssh2.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/utf8.h"
#include "lib/ssh/ssh_batch.h"
#include "lib/ssh/ssh_master.h"
#include "lib/ssh/ssh_session.h"
#include "lib/system/clock.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"
#include "lib/system/log.h"

/* Backoff between attempts if a server drops connections. */
#define FIRST_PAUSE_S	0.1
#define LONGEST_PAUSE_S 2.0

static void library_start(void)
{
	libssh2_init(0);
	ssh_jump_init();
}

void ssh_library_start(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, library_start);
}

/* libssh2 uses our callbacks for the agent too, and expects them to block. The agent may be asking
 * its user, hence the deadline. */
static ssize_t ask_agent(const struct ssh *ssh, int fd, void *in, const void *out, size_t length)
{
	struct pollfd ready = { .fd = fd, .events = in ? POLLIN : POLLOUT };
	ssize_t moved;

	if (poll(&ready, 1, clock_poll_ms(ssh->until.deadline)) <= 0)
		return -ETIMEDOUT;
	moved = in ? recv(fd, in, length, 0) : send(fd, out, length, MSG_NOSIGNAL);
	return moved < 0 ? -errno : moved > 0 ? moved : -ECONNRESET;
}

/* libssh2 calls these two in place of send and recv. */
static ssize_t ssh_put(libssh2_socket_t fd, const void *bytes, size_t length, int flags,
		       void **abstract)
{
	struct ssh *ssh = *abstract;

	(void)flags;
	if (fd != ssh->fd)
		return ask_agent(ssh, fd, NULL, bytes, length);
	if (ssh->lost[0])
		return -EPIPE;
	buf_add(&ssh->outgoing, bytes, length);
	ssh_flush(ssh);
	return (ssize_t)length;
}

static ssize_t ssh_get(libssh2_socket_t fd, void *bytes, size_t length, int flags, void **abstract)
{
	struct ssh *ssh = *abstract;
	ssize_t got;

	(void)flags;
	if (fd != ssh->fd)
		return ask_agent(ssh, fd, bytes, NULL, length);
	if (ssh->lost[0])
		return -ECONNRESET;
	do
		got = recv(fd, bytes, length, MSG_DONTWAIT);
	while (got < 0 && errno == EINTR);
	if (got > 0) {
		/* The bytes may belong to another channel than that of the current libssh2 call. */
		ssh->progress = true;
		return got;
	}
	if (got < 0 && (errno == EAGAIN || errno == EWOULDBLOCK))
		return -EAGAIN;
	snprintf(ssh->lost, sizeof(ssh->lost), "%s",
		 got == 0 ? "closed by remote host" : strerror(errno));
	return got == 0 ? 0 : -ECONNRESET;
}

/* Records the server's disconnect message, such as "Too many authentication failures". */
static LIBSSH2_DISCONNECT_FUNC(ssh_hung_up)
{
	struct ssh *ssh = *abstract;

	(void)session;
	(void)reason;
	(void)language;
	(void)language_len;
	if (ssh->lost[0])
		return;
	snprintf(ssh->lost, sizeof(ssh->lost), "closed by the server: %.*s",
		 message_len > 0 ? message_len : 0, message_len > 0 ? message : "");
	utf8_mask_controls(ssh->lost);
}

static void set_callback(LIBSSH2_SESSION *session, int which, void (*function)(void))
{
#if LIBSSH2_VERSION_NUM >= 0x010b01
	libssh2_session_callback_set2(session, which, function);
#else
	void *pointer;

	memcpy(&pointer, &function, sizeof(pointer)); /* ISO C has no cast for this */
	libssh2_session_callback_set(session, which, pointer);
#endif
}

/* libssh2 frees the keys of an unfinished exchange only if the exchange fails. Returns -1. */
static int abandon_handshake(struct ssh *ssh)
{
	bool was_connected = !ssh->lost[0];

	if (was_connected)
		snprintf(ssh->lost, sizeof(ssh->lost), "closed");
	libssh2_session_handshake(ssh->session, ssh->fd);
	if (was_connected) /* or it would be retried like a dropped connection */
		ssh->lost[0] = '\0';
	return -1;
}

static int shake_hands(struct ssh *ssh, struct error *err)
{
	int rc;

	ssh->session = libssh2_session_init_ex(NULL, NULL, NULL, ssh);
	if (!ssh->session)
		return error_set(err, "out of memory");
	libssh2_session_set_blocking(ssh->session, 0);
	set_callback(ssh->session, LIBSSH2_CALLBACK_SEND, (void (*)(void))ssh_put);
	set_callback(ssh->session, LIBSSH2_CALLBACK_RECV, (void (*)(void))ssh_get);
	set_callback(ssh->session, LIBSSH2_CALLBACK_DISCONNECT, (void (*)(void))ssh_hung_up);
	ssh_prefer_known_keys(ssh);
	while ((rc = libssh2_session_handshake(ssh->session, ssh->fd)) == LIBSSH2_ERROR_EAGAIN)
		if (ssh_settle(ssh, "performing the SSH handshake", err) < 0)
			return abandon_handshake(ssh);
	if (rc == 0)
		return 0;
	if (ssh->lost[0])
		return error_set(err,
				 "SSH handshake failed: %s; check that this is an SSH server, or "
				 "wait and try again if it limits connections (MaxStartups) or "
				 "blocks clients after failed logins (PerSourcePenalties)",
				 ssh->lost);
	ssh->fallback_reason = "libssh2 " LIBSSH2_VERSION " is incompatible with this server";
	ssh->unclear = true;
	return error_set(err, "SSH handshake with %s port %u failed: %s", ssh->host->address,
			 (unsigned)ssh->host->port, ssh_reason(ssh));
}

struct ssh *ssh_new(const struct host *host, struct ssh_wait until)
{
	struct ssh *ssh = xcalloc(1, sizeof(*ssh));

	pthread_mutex_init(&ssh->lock, NULL);
	pthread_mutex_init(&ssh->reconnect_lock, NULL);
	ssh->host = host;
	ssh->until = until;
	ssh->fd = ssh->wake = -1;
	return ssh;
}

static void ssh_end_session(struct ssh *ssh)
{
	if (ssh->session) {
		if (!ssh->lost[0])
			libssh2_session_disconnect(ssh->session, "done");
		/* From here on libssh2 must not wait for replies. */
		snprintf(ssh->lost, sizeof(ssh->lost), "closed");
		while (libssh2_session_free(ssh->session) == LIBSSH2_ERROR_EAGAIN)
			;
	}
	ssh->session = NULL;
	file_close(&ssh->fd);
	buf_release(&ssh->outgoing);
}

/* True if the server disconnected before sending its SSH banner. */
static bool is_dropped(const struct ssh *ssh)
{
	const char *banner = ssh->session ? libssh2_session_banner_get(ssh->session) : NULL;

	return ssh->lost[0] && (!banner || strncmp(banner, "SSH-", 4) != 0);
}

bool ssh_pause(int tries, struct ssh_wait until)
{
	double pause = fmin(FIRST_PAUSE_S * pow(2, tries), LONGEST_PAUSE_S), end;
	unsigned char random;

	if (random_bytes(&random, 1, &(struct error){ 0 }) < 0)
		random = 128;
	end = clock_now() + pause * (0.5 + random / 256.0);
	if (end >= until.deadline)
		return false;
	ssh_await(&(struct pollfd){ .fd = -1 }, (struct ssh_wait){ end, until.stop });
	return !ssh_is_stopped(until);
}

/* Connects and performs the handshake; retries if the server drops the connection. */
static int ssh_reach(struct ssh *ssh, struct error *err)
{
	for (int tries = 0;; tries++) {
		if (ssh->jump ? ssh_tunnel(ssh_jump_session(ssh->jump), ssh->host, ssh->until,
					   &ssh->fd, err) < 0
			      : (ssh->fd = ssh_dial(ssh->host, ssh->until, err)) < 0)
			return -1;
		if (shake_hands(ssh, err) == 0)
			return 0;
		if (!is_dropped(ssh) || !ssh_pause(tries, ssh->until))
			return -1;
		ssh_end_session(ssh);
		ssh->lost[0] = '\0';
	}
}

static int ssh_enter(struct ssh *ssh, struct error *err)
{
	if (ssh_reach(ssh, err) < 0)
		return ssh->jump ? error_prefix(err, "through jump host %s",
						ssh_jump_session(ssh->jump)->host->name)
				 : -1;
	if (ssh_check_host_key(ssh, err) < 0 || ssh_log_in(ssh, err) < 0)
		return -1;
	return ssh_pump_start(ssh, err);
}

bool ssh_is_spent(struct ssh *ssh)
{
	bool spent;

	pthread_mutex_lock(&ssh->lock);
	spent = ssh->spent;
	pthread_mutex_unlock(&ssh->lock);
	return spent;
}

static int replace_connection(struct ssh *ssh, struct error *err)
{
	log_debug("%s: reconnecting, because the server closes the connection after each command",
		  ssh->host->name);
	ssh_pump_join(ssh);
	ssh_end_session(ssh);
	ssh->lost[0] = '\0';
	ssh->served = false;
	ssh->until.deadline = clock_now() + ssh->host->connect_timeout_s;
	if (ssh_enter(ssh, err) < 0)
		return error_prefix(err, "%s", ssh->host->name);
	return 0;
}

int ssh_reconnect(struct ssh *ssh, struct error *err)
{
	int status = 0;

	pthread_mutex_lock(&ssh->reconnect_lock);
	if (ssh_is_spent(ssh)) /* else another thread was faster */
		status = replace_connection(ssh, err);
	pthread_mutex_unlock(&ssh->reconnect_lock);
	return status;
}

int ssh_open(struct ssh **out, const struct host *host, struct ssh_opening *opening,
	     struct error *err)
{
	struct ssh *ssh;
	int status;

	if (host->proxy_command) { /* of a jump host, or where libssh2 is forced */
		opening->fallback_reason = "a jump host has a proxy command";
		opening->unclear = true;
		return error_set(err, "libssh2 does not support proxy commands");
	}
	if (host->client == HOST_CLIENT_OPENSSH) { /* of a jump host */
		opening->fallback_reason = "a jump host uses options that only OpenSSH supports";
		opening->unclear = true;
		return error_set(err, "libssh2 does not support some SSH options of '%s'",
				 host->name);
	}
	ssh = ssh_new(host, opening->until);
	status = ssh_jumps(host) ? ssh_jump_share(&ssh->jump, host, opening, err) : 0;
	if (status < 0 || ssh_enter(ssh, err) < 0) {
		if (ssh->fallback_reason)
			opening->fallback_reason = ssh->fallback_reason;
		opening->unclear |= ssh->unclear;
		ssh_close(ssh);
		return -1;
	}
	*out = ssh;
	return 0;
}

const struct host *ssh_host(const struct ssh *ssh)
{
	return ssh->host;
}

bool ssh_is_builtin(const struct ssh *ssh)
{
	return !ssh->master && !ssh->batch && !ssh->proxy.start;
}

bool ssh_is_batch(const struct ssh *ssh)
{
	return ssh->batch;
}

bool ssh_has_shell(const struct ssh *ssh)
{
	return !ssh->proxy.start;
}

struct ssh *ssh_through(const struct host *host, const struct ssh_proxy *proxy)
{
	struct ssh *ssh = ssh_new(host, (struct ssh_wait){ 0 });

	ssh->proxy = *proxy;
	return ssh;
}

int ssh_start_service(struct ssh *ssh, const char *service, struct process *out, struct error *err)
{
	if (ssh->proxy.start(ssh->proxy.arg, service, out, err) < 0)
		return error_prefix(err, "%s", ssh->host->name);
	return 0;
}

struct ssh *ssh_hold(struct ssh *ssh)
{
	ssh->holds++;
	return ssh;
}

void ssh_close(struct ssh *ssh)
{
	if (!ssh || ssh->holds-- > 0)
		return;
	ssh_master_close(ssh->master);
	ssh_batch_close(ssh->batch);
	ssh_close(ssh->sibling);
	ssh_pump_stop(ssh);
	ssh_end_session(ssh);
	ssh_jump_drop(ssh->jump);
	pthread_mutex_destroy(&ssh->lock);
	pthread_mutex_destroy(&ssh->reconnect_lock);
	if (ssh->own_host)
		host_release(ssh->own_host);
	free(ssh->own_host);
	free(ssh->polls);
	free(ssh);
}
