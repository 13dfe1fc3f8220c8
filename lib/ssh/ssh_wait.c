/* Waits for an SSH session's socket, and describes its failures. */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>

#include <libssh2.h>

#include "lib/base/error.h"
#include "lib/ssh/ssh_session.h"
#include "lib/system/clock.h"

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
