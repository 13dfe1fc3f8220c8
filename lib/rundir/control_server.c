/* Control server of a running orchestrator, on a socket in its run directory. */
#include "lib/rundir/control_server.h"

#include <math.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/rundir/layout.h"
#include "lib/system/backlog.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/local.h"
#include "lib/system/log.h"
#include "lib/system/sock.h"
#include "lib/system/stop.h"

enum { QUESTION = 4096, UNREAD = 1 << 23, HISTORY = 1 << 16 };

#define SILENT_S   5.0 /* time limit for a request */
#define PROGRESS_S 0.2 /* seconds between two progress lines */
#define RESULT_S   0.5

struct client {
	int fd;
	struct buf in, out;
	double since;
	bool asked, attached, waits;
};

struct control_server {
	char *dir;
	int listener;
	ino_t inode; /* of the socket's file */
	struct client clients[CONTROL_SERVER_CLIENTS];
	size_t count;
	struct control_handlers handlers;
	control_resizer *resize; /* NULL: refused */
	void *resize_arg;
	const struct json *invitation;
	struct error note; /* of a restart; may be empty */
	double opened;	   /* since 1970 */
	double progress_sent;
	struct buf picture; /* the last progress line, as JSON */
	pthread_mutex_t lock;
	char *log;	    /* lock: path of the log; NULL: none */
	struct buf unsent;  /* lock: unsent messages, as lines of JSON */
	struct buf event;   /* the last one; events come from the thread that serves clients */
	struct buf history; /* the last ones that were sent */
};

static struct control_server *listening; /* receives log messages */

/* Adds a line of JSON. */
static void add_line(struct buf *out, const struct json *json)
{
	json_print(json, 0, out);
	buf_add(out, "\n", 1);
}

static struct json *new_message(const char *kind)
{
	struct json *json = json_object_new();

	json_add_text(json, "kind", kind);
	return json;
}

/* Called by the log, from any thread. */
static void forward_log(const char *text)
{
	SCOPED_JSON struct json *json = new_message("message");
	SCOPED_FREE char *line = xasprintf("%s\n", text);

	json_add_text(json, "text", text);
	pthread_mutex_lock(&listening->lock);
	add_line(&listening->unsent, json);
	if (listening->log)
		backlog_append(listening->log, BACKLOG_LOG, line, strlen(line));
	pthread_mutex_unlock(&listening->lock);
}

static void drop(struct control_server *server, size_t i)
{
	close(server->clients[i].fd);
	buf_release(&server->clients[i].in);
	buf_release(&server->clients[i].out);
	server->clients[i] = server->clients[--server->count];
}

/* Sends logged messages to all attached clients, and keeps them for later ones. */
static void pass_on(struct control_server *server)
{
	pthread_mutex_lock(&server->lock);
	for (size_t i = 0; i < server->count; i++)
		if (server->clients[i].attached)
			buf_add(&server->clients[i].out, server->unsent.data,
				server->unsent.length);
	buf_add(&server->history, server->unsent.data, server->unsent.length);
	buf_release(&server->unsent);
	pthread_mutex_unlock(&server->lock);
	while (server->history.length > HISTORY) {
		const char *end = memchr(server->history.data, '\n', server->history.length);

		buf_consume(&server->history, (size_t)(end - server->history.data) + 1);
	}
}

static void answer_status(struct control_server *server, struct client *client)
{
	SCOPED_JSON struct json *json = new_message("status");

	json_add_count(json, "pid", (uint64_t)getpid());
	json_add_real(json, "started", server->opened);
	server->handlers.status(server->handlers.arg, json);
	if (server->note.text[0] && !stop_signal() && !json_get(json, "unsaved"))
		json_add_text(json, "advice", server->note.text);
	add_line(&client->out, json);
}

static void control_server_refuse(struct client *client, const char *why)
{
	SCOPED_JSON struct json *json = new_message("error");

	json_add_text(json, "text", why);
	add_line(&client->out, json);
}

/* The queue that started a run owns its slots, and passes them in one file. */
static int control_server_resize(struct control_server *server, const struct json *question,
				 struct error *err)
{
	const char *job = getenv("DSTRAIN_QUEUE_JOB"), *granted = getenv("DSTRAIN_QUEUE_HOSTS");
	const char *hosts = json_get_text(question, "hosts");

	if (job && granted &&
	    (!hosts || strcmp(hosts, granted) != 0 || json_get(question, "ranks")))
		return error_set(err,
				 "it is job %s of a queue, which assigns its slots; to choose them "
				 "yourself, run `dstrain queue rm %s`, then `dstrain resume` with "
				 "--hosts or --ranks",
				 job, job);
	if (server->resize)
		return server->resize(server->resize_arg, question, err);
	return error_set(err, "only a run started with --ranks can be resized; stop this run, then "
			      "resume it with different --hosts");
}

static void control_server_answer(struct control_server *server, struct client *client,
				  const struct json *question)
{
	const char *ask = json_get_text_or(question, "ask", "");
	const struct buf *past;
	struct error err;
	double grace_s;

	if (strcmp(ask, "resize") == 0) {
		if (control_server_resize(server, question, &err) < 0) {
			control_server_refuse(client, err.text);
			return;
		}
	} else if (strcmp(ask, "stop") == 0) {
		grace_s = json_get_real(question, "grace_s", NAN);
		client->waits = true;
		server->handlers.stop(server->handlers.arg, grace_s >= 0 ? grace_s : NAN,
				      json_get_bool(question, "now", false));
	} else if (strcmp(ask, "invitation") == 0 && server->invitation) {
		add_line(&client->out, server->invitation);
		return;
	} else if (strcmp(ask, "attach") == 0) {
		client->waits = client->attached = true;
	} else if (strcmp(ask, "status") != 0) {
		control_server_refuse(client, "invalid request");
		return;
	}
	answer_status(server, client);
	if (!client->attached)
		return;
	past = json_get_bool(question, "history", true) ? &server->history : &server->event;
	buf_add(&client->out, past->data, past->length);
	buf_add(&client->out, server->picture.data, server->picture.length);
}

/* Returns false for a client to be dropped. */
static bool read_question(struct control_server *server, struct client *client)
{
	long got =
		sock_read(client->fd, buf_reserve(&client->in, QUESTION), QUESTION, IGNORE_ERROR);
	SCOPED_JSON struct json *question = NULL;
	char *end;

	if (got <= 0 || client->asked)
		return got == 0;
	client->in.length += (size_t)got;
	end = memchr(client->in.data, '\n', client->in.length);
	if (!end)
		return client->in.length <= QUESTION;
	question = json_parse(client->in.data, (size_t)(end - client->in.data), IGNORE_ERROR);
	client->asked = true;
	buf_release(&client->in);
	control_server_answer(server, client, question);
	return true;
}

static bool write_answer(struct client *client)
{
	const struct iovec part = { client->out.data, client->out.length };
	long sent = client->out.length ? sock_write(client->fd, &part, 1, IGNORE_ERROR) : 0;

	if (sent < 0)
		return false;
	buf_consume(&client->out, (size_t)sent);
	return client->out.length > 0 || !client->asked || client->waits;
}

/* Reads and writes without blocking; drops a client that has ended or misbehaves. */
static void control_server_serve(struct control_server *server, size_t i, bool readable)
{
	struct client *client = &server->clients[i];
	bool useful = client->asked || clock_now() < client->since + SILENT_S;

	if (useful && readable)
		useful = read_question(server, client);
	if (!useful || !write_answer(client) || client->out.length > UNREAD)
		drop(server, i);
}

static void accept_clients(struct control_server *server)
{
	int fd = -1;

	for (size_t i = 0; i < CONTROL_SERVER_CLIENTS && (fd = sock_accept(server->listener)) >= 0;
	     i++) {
		if (server->count == CONTROL_SERVER_CLIENTS || !local_peer_is_ours(fd)) {
			close(fd);
			continue;
		}
		server->clients[server->count++] =
			(struct client){ .fd = fd, .since = clock_now() };
		control_server_serve(server, server->count - 1,
				     true); /* the request has usually arrived already */
	}
}

static ino_t socket_inode(const char *dir)
{
	SCOPED_FREE char *path = path_join(dir, RUNDIR_SOCKET);
	struct stat about;

	return lstat(path, &about) == 0 ? about.st_ino : 0;
}

struct control_server *control_server_open(const char *dir, const char *log_path, struct error *err)
{
	struct control_server *server = xcalloc(1, sizeof(*server));

	if (local_listen(&server->listener, dir, RUNDIR_SOCKET, err) < 0) {
		free(server);
		return NULL;
	}
	server->dir = path_absolute(dir);
	server->inode = socket_inode(dir);
	server->opened = clock_wall();
	server->log = log_path ? xstrdup(log_path) : NULL;
	pthread_mutex_init(&server->lock, NULL);
	listening = server;
	log_also(forward_log);
	return server;
}

void control_handlers(struct control_server *server, const struct control_handlers *handlers)
{
	if (server)
		server->handlers = *handlers;
}

void control_invitation(struct control_server *server, const struct json *reply)
{
	server->invitation = reply;
}

void control_restart(struct control_server *server, const char *cause)
{
	if (server)
		error_set(&server->note, "%s%s", cause, cause[0] ? "; restarting if possible" : "");
}

void control_resize(struct control_server *server, control_resizer *resize, void *arg)
{
	if (!server)
		return;
	server->resize = resize;
	server->resize_arg = arg;
}

void control_server_polls(struct control_server *server, struct pollfd *polls)
{
	for (size_t i = 0; i < CONTROL_SERVER_POLLS; i++)
		polls[i] = (struct pollfd){ .fd = -1 };
	if (!server)
		return;
	pass_on(server);
	for (size_t i = 0; i < server->count; i++)
		polls[i] =
			(struct pollfd){ .fd = server->clients[i].fd,
					 .events = POLLIN |
						   (server->clients[i].out.length ? POLLOUT : 0) };
	polls[CONTROL_SERVER_CLIENTS] = (struct pollfd){ .fd = server->listener, .events = POLLIN };
}

void control_server_move(struct control_server *server, const struct pollfd *polls)
{
	if (!server)
		return;
	for (size_t i = server->count; i-- > 0;)
		control_server_serve(server, i, polls[i].revents & (POLLIN | POLLHUP | POLLERR));
	if (polls[CONTROL_SERVER_CLIENTS].revents)
		accept_clients(server);
}

void control_server_poll(struct control_server *server)
{
	struct pollfd polls[CONTROL_SERVER_POLLS];

	control_server_polls(server, polls);
	if (server && poll(polls, CONTROL_SERVER_POLLS, 0) > 0)
		control_server_move(server, polls);
}

void control_server_end_log(struct control_server *server)
{
	if (!server)
		return;
	pthread_mutex_lock(&server->lock);
	if (server->log)
		backlog_close(server->log, NULL);
	free(TAKE(server->log));
	pthread_mutex_unlock(&server->lock);
}

bool control_server_wants_progress(const struct control_server *server)
{
	if (!server || clock_now() < server->progress_sent + PROGRESS_S)
		return false;
	for (size_t i = 0; i < server->count; i++)
		if (server->clients[i].attached)
			return true;
	return false;
}

void control_server_progress(struct control_server *server, const char *full, const char *narrow)
{
	SCOPED_JSON struct json *json = new_message("picture");

	json_add_text(json, "full", full);
	json_add_text(json, "narrow", narrow);
	server->picture.length = 0;
	add_line(&server->picture, json);
	server->progress_sent = clock_now();
	for (size_t i = 0; i < server->count; i++)
		if (server->clients[i].attached)
			buf_add(&server->clients[i].out, server->picture.data,
				server->picture.length);
}

void control_server_send(struct control_server *server, const struct json *message)
{
	if (!server)
		return;
	pthread_mutex_lock(&server->lock);
	add_line(&server->unsent, message);
	if (json_has_text(message, "kind", "event")) {
		server->event.length = 0;
		add_line(&server->event, message);
	}
	pthread_mutex_unlock(&server->lock);
}

void control_server_output(struct control_server *server, const char *stream, const char *lines)
{
	SCOPED_JSON struct json *json = new_message(stream);

	json_add_text(json, "lines", lines);
	control_server_send(server, json);
}

static void send_result(struct control_server *server, const struct json *result)
{
	double deadline = clock_now() + RESULT_S;
	struct pollfd polls[CONTROL_SERVER_POLLS];

	pass_on(server);
	for (size_t i = 0; i < server->count; i++) {
		if (server->clients[i].waits && result)
			add_line(&server->clients[i].out, result);
		server->clients[i].waits = false;
	}
	for (;;) {
		for (size_t i = server->count; i-- > 0;)
			if (!server->clients[i].asked || !write_answer(&server->clients[i]))
				drop(server, i);
		if (!server->count || clock_now() >= deadline)
			break;
		control_server_polls(server, polls);
		polls[CONTROL_SERVER_CLIENTS].fd = -1; /* accepts no new clients */
		for (size_t i = 0; i < server->count; i++)
			polls[i].events = POLLOUT;
		poll(polls, CONTROL_SERVER_POLLS, clock_poll_ms(deadline));
	}
}

void control_server_close(struct control_server *server, const struct json *result)
{
	SCOPED_FREE char *path = NULL;

	if (!server)
		return;
	log_also(NULL);
	send_result(server, result);
	while (server->count)
		drop(server, 0);
	path = path_join(server->dir, RUNDIR_SOCKET);
	if (socket_inode(server->dir) == server->inode) /* a new run may have the same path */
		unlink(path);
	close(server->listener);
	control_server_end_log(server);
	pthread_mutex_destroy(&server->lock);
	buf_release(&server->unsent);
	buf_release(&server->history);
	buf_release(&server->event);
	buf_release(&server->picture);
	free(server->dir);
	free(server);
}

void control_note_stop(void *arg, double grace_s, bool now)
{
	(void)arg;
	(void)grace_s;
	(void)now;
	log_info("stop requested");
	stop_note(SIGTERM);
}
