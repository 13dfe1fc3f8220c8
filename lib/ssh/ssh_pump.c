/* The only thread that uses a session once it is connected. It moves bytes between the session's
 * channels and local sockets, so that other threads only poll descriptors. */
#include <errno.h>
#include <fcntl.h>
#include <math.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/ssh/ssh.h"
#include "lib/ssh/ssh_batch.h"
#include "lib/ssh/ssh_channel.h"
#include "lib/ssh/ssh_launcher.h"
#include "lib/ssh/ssh_master.h"
#include "lib/ssh/ssh_session.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/thread.h"

/* Makes a channel with one owner and no local ends yet. */
static struct ssh_channel *ssh_channel_new(struct ssh *ssh, enum ssh_channel_kind kind,
					   const char *target)
{
	struct ssh_channel *channel = xcalloc(1, sizeof(*channel));

	channel->kind = kind;
	channel->target = xstrdup(target);
	channel->ssh = ssh;
	channel->in.fd = channel->out.fd = channel->err.fd = -1;
	channel->in.pending.secret = true;
	channel->wake = fcntl(ssh->wake, F_DUPFD_CLOEXEC, 3);
	channel->owners = 1;
	pthread_mutex_init(&channel->lock, NULL);
	clock_cond_init(&channel->changed);
	return channel;
}

static bool take_arrivals(struct ssh *ssh)
{
	bool closing;

	pthread_mutex_lock(&ssh->lock);
	closing = ssh->closing;
	while (ssh->arrivals) {
		struct ssh_channel *channel = ssh->arrivals;

		ssh->arrivals = channel->next;
		channel->next = ssh->channels;
		ssh->channels = channel;
	}
	pthread_mutex_unlock(&ssh->lock);
	return !closing;
}

static void lose(struct ssh *ssh, const char *reason)
{
	if (!ssh->lost[0])
		snprintf(ssh->lost, sizeof(ssh->lost), "%s", reason);
}

/* Without a channel libssh2 reads nothing. An idle channel makes it read messages of the server,
 * such as keepalives, and a closed connection is noticed. */
static void attend_server(struct ssh *ssh)
{
	char byte;
	ssize_t got = recv(ssh->fd, &byte, 1, MSG_PEEK | MSG_DONTWAIT);

	if (got > 0)
		ssh->channels = ssh_channel_new(ssh, SSH_CHANNEL_IDLE, "");
	else if (got == 0)
		lose(ssh, "closed by remote host");
	else if (errno != EAGAIN && errno != EWOULDBLOCK && errno != EINTR)
		lose(ssh, strerror(errno));
}

/* libssh2 opens only one channel at a time, and answers any call with the one that was asked for
 * first: another one would get it, and with it the wrong host. It also fails to start a command if
 * it reads the reply to another one. */
static bool may_step(struct ssh *ssh, struct ssh_channel *channel)
{
	struct ssh_channel **turn =
		channel->state == SSH_CHANNEL_OPENING ? &ssh->opening : &ssh->starting;

	if (channel->state > SSH_CHANNEL_STARTING)
		return true;
	if (!*turn)
		*turn = channel;
	return *turn == channel;
}

static void step_all(struct ssh *ssh)
{
	struct ssh_channel **link = &ssh->channels;

	if (!ssh->channels)
		attend_server(ssh);
	while (*link && !ssh->lost[0]) {
		struct ssh_channel *channel = *link;

		if (may_step(ssh, channel) && ssh_channel_step(channel) < 0)
			lose(ssh, ssh_reason(ssh));
		if (ssh->opening == channel && channel->state != SSH_CHANNEL_OPENING) {
			ssh->opening = NULL;
			ssh->progress = true; /* the next one may begin */
		}
		if (ssh->starting == channel && channel->state != SSH_CHANNEL_STARTING) {
			ssh->starting = NULL;
			ssh->progress = true;
		}
		if (channel->state == SSH_CHANNEL_ENDED) {
			*link = channel->next;
			ssh_channel_drop(channel);
		} else {
			link = &channel->next;
		}
	}
}

static void poll_for(struct ssh *ssh, size_t *count, int fd, short events)
{
	if (*count == ssh->poll_capacity) {
		ssh->poll_capacity = ssh->poll_capacity ? ssh->poll_capacity * 2 : 16;
		ssh->polls = xrealloc(ssh->polls, ssh->poll_capacity, sizeof(*ssh->polls));
	}
	ssh->polls[(*count)++] = (struct pollfd){ .fd = fd, .events = events };
}

static void poll_streams(struct ssh *ssh, size_t *count, struct ssh_channel *channel)
{
	struct ssh_stream *in = &channel->in;

	if (!in->ended && in->pending.length == 0)
		poll_for(ssh, count, in->fd, POLLIN);
	if (channel->out.pending.length && channel->out.fd >= 0)
		poll_for(ssh, count, channel->out.fd, POLLOUT);
	if (channel->err.pending.length && channel->err.fd >= 0)
		poll_for(ssh, count, channel->err.fd, POLLOUT);
}

static void await_work(struct ssh *ssh)
{
	size_t count = 0;
	uint64_t drained;

	/* Polls the server only if libssh2 would read: data that local ends do not take must not
	 * cause a busy loop. */
	short events = ssh->waits || !ssh->channels ? POLLIN : 0;

	if (ssh->outgoing.length)
		events |= POLLOUT;
	poll_for(ssh, &count, ssh->wake, POLLIN);
	poll_for(ssh, &count, events ? ssh->fd : -1, events);
	for (struct ssh_channel *channel = ssh->channels; channel; channel = channel->next)
		if (channel->state == SSH_CHANNEL_RUNNING)
			poll_streams(ssh, &count, channel);
	poll(ssh->polls, count, ssh->progress ? 0 : -1);
	if (ssh->polls[0].revents)
		eventfd_read(ssh->wake, &drained);
}

/* Some servers accept one command and hang up after it, such as TinySSH. */
static bool ended_with_its_command(const struct ssh *ssh)
{
	for (const struct ssh_channel *channel = ssh->channels; channel; channel = channel->next)
		if (channel->state > SSH_CHANNEL_OPENING && channel->kind != SSH_CHANNEL_IDLE)
			return false;
	return ssh->served && ssh->lost[0];
}

static void end_all(struct ssh *ssh)
{
	struct process_status status = { 0 };
	bool spent = ended_with_its_command(ssh);

	pthread_mutex_lock(&ssh->lock);
	ssh->stopped = true;
	ssh->spent = spent;
	pthread_mutex_unlock(&ssh->lock);
	take_arrivals(ssh);
	ssh->opening = ssh->starting = NULL;
	if (ssh->lost[0])
		snprintf(status.reason, sizeof(status.reason), "connection to '%s' lost: %s",
			 ssh->host->name, ssh->lost);
	else
		snprintf(status.reason, sizeof(status.reason), "connection to '%s' closed",
			 ssh->host->name);
	while (ssh->channels) {
		struct ssh_channel *channel = ssh->channels;

		ssh->channels = channel->next;
		pthread_mutex_lock(&channel->lock);
		channel->refused = spent;
		pthread_mutex_unlock(&channel->lock);
		ssh_channel_end(channel, &status);
		ssh_channel_drop(channel);
	}
}

static void *pump(void *arg)
{
	struct ssh *ssh = arg;

	while (take_arrivals(ssh)) {
		ssh->progress = ssh->waits = false;
		step_all(ssh);
		ssh_flush(ssh);
		if (ssh->lost[0])
			break;
		await_work(ssh);
	}
	end_all(ssh);
	return NULL;
}

int ssh_pump_start(struct ssh *ssh, struct error *err)
{
	if (ssh->wake < 0)
		ssh->wake = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (ssh->wake < 0)
		return error_set(err, "cannot create an eventfd: %s", strerror(errno));
	pthread_mutex_lock(&ssh->lock);
	ssh->stopped = ssh->spent = false;
	pthread_mutex_unlock(&ssh->lock);
	ssh->pumping = thread_start(&ssh->thread, pump, ssh, err) == 0;
	return ssh->pumping ? 0 : -1;
}

void ssh_pump_join(struct ssh *ssh)
{
	if (ssh->pumping)
		pthread_join(ssh->thread, NULL);
	ssh->pumping = false;
}

void ssh_pump_stop(struct ssh *ssh)
{
	if (ssh->pumping) {
		pthread_mutex_lock(&ssh->lock);
		ssh->closing = true;
		pthread_mutex_unlock(&ssh->lock);
		eventfd_write(ssh->wake, 1);
		ssh_pump_join(ssh);
	}
	file_close(&ssh->wake);
}

/* Waits for the end of the channel; false if the deadline came first. */
static bool await_end(struct ssh_channel *channel, struct ssh_wait until, bool start_is_enough)
{
	bool reached;

	pthread_mutex_lock(&channel->lock);
	while (!channel->ended && !(start_is_enough && channel->started) &&
	       clock_now() < until.deadline && !ssh_is_stopped(until)) {
		double look = until.stop ? clock_now() + SSH_STOP_POLL_S : INFINITY;

		thread_wait(&channel->changed, &channel->lock, fmin(look, until.deadline));
	}
	reached = channel->ended || (start_is_enough && channel->started);
	pthread_mutex_unlock(&channel->lock);
	return reached;
}

static int remote_wait(void *state, double deadline, struct process_status *status)
{
	struct ssh_channel *channel = state;

	if (!await_end(channel, (struct ssh_wait){ .deadline = deadline }, false))
		return 0;
	*status = channel->status;
	return 1;
}

static void end_input(struct ssh_channel *channel, bool unwanted)
{
	pthread_mutex_lock(&channel->lock);
	channel->no_input = true;
	channel->unwanted |= unwanted;
	pthread_mutex_unlock(&channel->lock);
	eventfd_write(channel->wake, 1);
}

static void remote_kill(void *state, int signal)
{
	end_input(state, signal == SIGKILL);
}

static void remote_release(void *state)
{
	end_input(state, true);
	ssh_channel_drop(state);
}

static const struct process_ops remote_ops = {
	.wait = remote_wait,
	.kill = remote_kill,
	.release = remote_release,
};

/* Hands the channel to the pump, and waits until it runs. -1 with *refused: the server accepts no
 * more channels in this connection. The caller keeps its own reference in any case. */
static int launch(struct ssh_channel *channel, struct ssh_wait until, bool *refused,
		  struct error *err)
{
	struct ssh *ssh = channel->ssh;
	int status = 0;

	channel->owners = 2;
	pthread_mutex_lock(&ssh->lock);
	if (ssh->stopped) {
		*refused = ssh->spent;
		status = error_set(err, "connection lost: %s", ssh->spent ? "" : ssh->lost);
		channel->owners = 1;
	} else {
		channel->next = ssh->arrivals;
		ssh->arrivals = channel;
	}
	pthread_mutex_unlock(&ssh->lock);
	if (status < 0) {
		ssh_channel_end(channel, &(struct process_status){ 0 });
		return -1;
	}
	eventfd_write(ssh->wake, 1);
	if (!await_end(channel, until, true))
		return error_set(err,
				 ssh_is_stopped(until)
					 ? "interrupted"
					 : "timed out waiting for the server to start the command");
	pthread_mutex_lock(&channel->lock);
	*refused = channel->refused;
	if (channel->ended && !channel->started)
		status = error_set(err, "%s", channel->status.reason);
	pthread_mutex_unlock(&channel->lock);
	return status;
}

static int start_here(struct ssh *ssh, const char *command, struct ssh_wait until,
		      struct process *out, bool *refused, struct error *err)
{
	struct ssh_channel *channel = ssh_channel_new(ssh, SSH_CHANNEL_COMMAND, command);
	int status;

	*out = (struct process){ -1, -1, -1, &remote_ops, channel };
	if (ssh_launcher_pair(&out->in, &channel->in.fd, err) < 0 ||
	    ssh_launcher_pair(&out->out, &channel->out.fd, err) < 0 ||
	    ssh_launcher_pair(&out->err, &channel->err.fd, err) < 0) {
		ssh_channel_end(channel, &(struct process_status){ 0 });
		status = -1;
	} else {
		status = launch(channel, until, refused, err);
	}
	if (status < 0)
		process_release(out);
	return status;
}

/* A server opens a limited number of channels per connection (MaxSessions, usually 10). */
static int start_on_sibling(struct ssh *ssh, const char *command, struct ssh_wait until,
			    struct process *out, struct error *err)
{
	struct ssh *sibling, *surplus = NULL;

	if (ssh_is_spent(ssh))
		return ssh_reconnect(ssh, err) < 0 ? -1
						   : ssh_start_by(ssh, command, until, out, err);
	pthread_mutex_lock(&ssh->lock);
	sibling = ssh->sibling;
	pthread_mutex_unlock(&ssh->lock);
	if (!sibling) {
		if (ssh_connect_like(&sibling, ssh, err) < 0)
			return -1;
		pthread_mutex_lock(&ssh->lock);
		if (ssh->sibling) { /* another thread was faster */
			surplus = sibling;
			sibling = ssh->sibling;
		}
		ssh->sibling = sibling;
		pthread_mutex_unlock(&ssh->lock);
		ssh_close(surplus);
	}
	return ssh_start_by(sibling, command, until, out, err);
}

/* True if all login shells preserve it in single quotes; csh preserves ! only before a space. */
static bool is_quotable(const char *command)
{
	const char *mark = command;

	while ((mark = strchr(mark, '!')))
		if (*++mark != ' ')
			return false;
	return !strpbrk(command, "'\\\n");
}

int ssh_start_by(struct ssh *ssh, const char *command, struct ssh_wait until, struct process *out,
		 struct error *err)
{
	SCOPED_FREE char *wrapped = xasprintf("exec /bin/sh -c '%s'", command);
	bool refused = false;
	int status;

	if (!is_quotable(command))
		status = error_set(
			err, "a remote command must not contain ', !, \\ or newlines: %s", command);
	else if (ssh->master)
		status = ssh_master_start(ssh->master, command, out, &refused, err);
	else if (ssh->proxy.start)
		status = error_set(err, "the coordinator cannot run shell commands");
	else if (ssh->batch)
		status = ssh_batch_start(ssh->batch, command, out, err);
	else
		status = start_here(ssh, wrapped, until, out, &refused, err);
	if (status < 0)
		error_prefix(err, "%s", ssh->host->name);
	if (status < 0 && refused)
		return start_on_sibling(ssh, command, until, out, err);
	return status;
}

int ssh_start(struct ssh *ssh, const char *command, struct process *out, struct error *err)
{
	struct ssh_wait until = { clock_now() + ssh->host->connect_timeout_s, ssh->until.stop };

	return ssh_start_by(ssh, command, until, out, err);
}

int ssh_start_until(struct ssh *ssh, const char *command, double deadline, struct process *out,
		    struct error *err)
{
	return ssh_start_by(ssh, command, (struct ssh_wait){ deadline, NULL }, out, err);
}

int ssh_tunnel(struct ssh *ssh, const struct host *to, struct ssh_wait until, int *fd,
	       struct error *err)
{
	struct ssh_channel *channel = ssh_channel_new(ssh, SSH_CHANNEL_TUNNEL, to->address);
	bool refused = false;
	int status;

	channel->port = to->port;
	channel->err.ended = true;
	if (ssh_launcher_pair(fd, &channel->in.fd, err) < 0) {
		ssh_channel_drop(channel);
		return -1;
	}
	channel->out.fd = fcntl(channel->in.fd, F_DUPFD_CLOEXEC, 3);
	status = launch(channel, until, &refused, err);
	if (status < 0) {
		file_close(fd);
		end_input(channel, true);
	}
	ssh_channel_drop(channel);
	return status;
}
