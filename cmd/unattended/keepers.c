/* The coordinator's connections to the keepers of its hosts. */
#include "cmd/unattended/keepers.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <sys/socket.h>

#include "cmd/unattended/tunnel.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/hosts/hosts.h"
#include "lib/provision/connection/host_session.h"
#include "lib/provision/upload/provision_program.h"
#include "lib/ssh/ssh.h"
#include "lib/ssh/ssh_proxy.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/process.h"
#include "lib/system/sock.h"
#include "lib/system/thread.h"
#include "runtime/agent/cache_link.h"

#define REPLY_S 30.0
#define PING_S	1.0
#define LOOK_S	0.002

enum { PINGS = 5 };	   /* before a process fails to start */
enum { HANDSHAKES = 256 }; /* limit of connections that are not authenticated yet */

struct keeper_link {
	struct keeper_link *next;
	struct json *hello;		  /* the first; it has the `host` and its `cache` */
	struct provision_program program; /* only its checksum is set */
	struct cache_link *_Atomic spare; /* NULL while it is in use or being replaced */
};

struct keepers {
	struct keeper_link *_Atomic links; /* a list that only grows */
	pthread_mutex_t adding;
	struct tls_setup *setup;
	const char *secret;
	double patience_s;
	int listener;
	atomic_int handshakes;
};

struct arrival {
	struct keepers *keepers;
	int fd;
};

/* A process that a keeper has started. */
struct remote {
	struct tunnel tunnel;
	int fds[TUNNEL_STREAMS];
	pthread_t thread;
	struct process_status status; /* valid once `ended` */
	atomic_bool ended;
};

void keepers_token(char token[DIGEST_HEX], const char *secret, const char *host)
{
	SCOPED_FREE char *text = xasprintf("%s %s", host, secret);

	digest_bytes(token, text, strlen(text));
}

static struct keeper_link *find_keeper(const struct keepers *keepers, const char *host)
{
	struct keeper_link *keeper = keepers->links;

	while (keeper && !json_has_text(keeper->hello, "host", host))
		keeper = keeper->next;
	return keeper;
}

static struct keeper_link *add_keeper(struct keepers *keepers, const struct json *hello)
{
	struct keeper_link *keeper;

	pthread_mutex_lock(&keepers->adding);
	if (!(keeper = find_keeper(keepers, json_get_text(hello, "host")))) {
		keeper = xmalloc(sizeof(*keeper));
		*keeper =
			(struct keeper_link){ .next = keepers->links, .hello = json_clone(hello) };
		snprintf(keeper->program.checksum, DIGEST_HEX, "%s",
			 json_get_text_or(hello, "checksum", ""));
		keepers->links = keeper;
	}
	pthread_mutex_unlock(&keepers->adding);
	return keeper;
}

/* Thread function. */
static void *arrival_main(void *arg)
{
	SCOPED_FREE struct arrival *arrival = arg;
	struct keepers *keepers = arrival->keepers;
	double deadline = clock_now() + REPLY_S;
	struct cache_link *link =
		cache_link_new(arrival->fd, keepers->setup, false, deadline, IGNORE_ERROR);
	SCOPED_JSON struct json *hello =
		link ? cache_link_receive(link, deadline, IGNORE_ERROR) : NULL;
	char token[DIGEST_HEX];

	keepers_token(token, keepers->secret, json_get_text_or(hello, "host", ""));
	if (link && json_has_text(hello, "token", token)) {
		sock_watch(link->fd, keepers->patience_s);
		link = atomic_exchange(&add_keeper(keepers, hello)->spare, link);
	}
	cache_link_free(link);
	keepers->handshakes--;
	return NULL;
}

/* Thread function. */
static void *keepers_accept(void *arg)
{
	struct keepers *keepers = arg;

	while (poll(&(struct pollfd){ .fd = keepers->listener, .events = POLLIN }, 1, -1) != 0) {
		struct arrival *arrival = xmalloc(sizeof(*arrival));

		*arrival = (struct arrival){ keepers, sock_accept(keepers->listener) };
		if (++keepers->handshakes <= HANDSHAKES && arrival->fd >= 0 &&
		    thread_start_detached(arrival_main, arrival, IGNORE_ERROR) == 0)
			continue;
		keepers->handshakes--;
		file_close(&arrival->fd);
		free(arrival);
		clock_sleep(LOOK_S);
	}
	return NULL;
}

struct keepers *keepers_new(int listener, const struct json *invitation, struct error *err)
{
	struct keepers *keepers = xcalloc(1, sizeof(*keepers));

	*keepers =
		(struct keepers){ .adding = PTHREAD_MUTEX_INITIALIZER,
				  .secret = json_get_text(invitation, "secret"),
				  .setup = cache_link_setup(json_get_text(invitation, "key"), err),
				  .patience_s = json_get_real(invitation, "patience_s", 0),
				  .listener = listener };
	if (keepers->setup && thread_start_detached(keepers_accept, keepers, err) == 0)
		return keepers;
	free(keepers);
	return NULL;
}

static struct cache_link *take_spare(struct keeper_link *keeper, double deadline)
{
	struct cache_link *link;

	while (!(link = atomic_exchange(&keeper->spare, NULL)) && clock_now() < deadline)
		clock_sleep(LOOK_S);
	return link;
}

/* Late replies to earlier pings are dropped first. */
static bool keeper_is_reachable(void *arg)
{
	struct keeper_link *keeper = arg;
	double deadline = clock_now() + PING_S;
	struct cache_link *link = take_spare(keeper, deadline), *none = NULL;
	SCOPED_JSON struct json *reply = NULL;

	if (!link)
		return false;
	while ((reply = cache_link_receive(link, 0, IGNORE_ERROR)))
		json_free(reply);
	if (cache_link_send(link, json_object_new(), IGNORE_ERROR) == 0)
		reply = cache_link_receive(link, deadline, IGNORE_ERROR);
	if (!atomic_compare_exchange_strong(&keeper->spare, &none, link))
		cache_link_free(link);
	return reply;
}

static bool keeper_responds(struct keeper_link *keeper)
{
	for (int i = 0; i < PINGS; i++)
		if (keeper_is_reachable(keeper))
			return true;
	return false;
}

/* Thread function. */
static void *remote_main(void *arg)
{
	struct remote *remote = arg;
	SCOPED_JSON struct json *json = NULL;
	struct error err;

	if (tunnel_run(&remote->tunnel, &err) == 0)
		json = cache_link_receive(remote->tunnel.link, 0, &err);
	remote->status =
		(struct process_status){ .exited = json_get_bool(json, "exited", false),
					 .code = (int)json_get_count(json, "code", 0),
					 .signal = (int)json_get_count(json, "signal", 0) };
	if (!json)
		snprintf(remote->status.reason, sizeof(remote->status.reason),
			 "connection lost: %.200s", err.text);
	cache_link_free(remote->tunnel.link); /* the keeper then kills the process */
	remote->ended = true;
	for (size_t i = 0; i < TUNNEL_STREAMS; i++)
		file_close(&remote->fds[i]);
	return NULL;
}

static int remote_wait(void *state, double deadline, struct process_status *status)
{
	const struct remote *remote = state;

	for (; !remote->ended; clock_sleep(LOOK_S))
		if (clock_now() >= deadline)
			return 0;
	*status = remote->status;
	return 1;
}

static void remote_kill(void *state, int signal)
{
	const struct remote *remote = state;

	(void)signal;
	eventfd_write(remote->tunnel.stop, 1);
}

static void remote_release(void *state)
{
	struct remote *remote = state;

	remote_kill(remote, SIGKILL);
	pthread_join(remote->thread, NULL);
	file_close(&remote->tunnel.stop);
	free(remote);
}

/* Takes ownership of the connection on success. */
static int remote_start(struct cache_link *link, struct process *out, struct error *err)
{
	static const struct process_ops ops = { .wait = remote_wait,
						.kill = remote_kill,
						.release = remote_release };
	struct remote *remote = xcalloc(1, sizeof(*remote));
	int pairs[TUNNEL_STREAMS][2], status = 0;

	remote->tunnel = (struct tunnel){ .link = link, .stop = eventfd(0, EFD_CLOEXEC) };
	for (size_t i = 0; i < TUNNEL_STREAMS; i++) {
		pairs[i][0] = pairs[i][1] = -1;
		if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, pairs[i]) <
		    0)
			status = error_set(err, "cannot create a socket: %s", strerror(errno));
		remote->fds[i] = pairs[i][1];
		remote->tunnel.fds[i] = &remote->fds[i];
	}
	if (status == 0 && thread_start(&remote->thread, remote_main, remote, err) == 0) {
		*out = (struct process){ pairs[0][0], pairs[1][0], pairs[2][0], &ops, remote };
		return 0;
	}
	for (size_t i = 0; i < 2 * TUNNEL_STREAMS; i++)
		file_close(&pairs[i / 2][i % 2]);
	file_close(&remote->tunnel.stop);
	free(remote);
	return -1;
}

/* Returns the first reply that is not one to a ping. */
static struct json *await_start(struct cache_link *link, double deadline, struct error *err)
{
	struct json *reply;

	while ((reply = cache_link_receive(link, deadline, err)) && !json_get_text(reply, "error"))
		json_free(reply);
	return reply;
}

static int keeper_start(void *arg, const char *service, struct process *out, struct error *err)
{
	double deadline = clock_now() + REPLY_S;
	SCOPED_JSON struct json *reply = NULL;
	struct cache_link *link;
	struct json *request;

	link = keeper_responds(arg) ? take_spare(arg, deadline) : NULL;
	if (!link)
		return error_set(err, KEEPERS_ABSENT);
	request = json_object_new();
	json_add_text(request, "command", service);
	if (cache_link_send(link, request, err) == 0)
		reply = await_start(link, deadline, err);
	if (reply && json_get_text(reply, "error")[0])
		error_set(err, "%s", json_get_text(reply, "error"));
	else if (reply && remote_start(link, out, err) == 0)
		return 0;
	cache_link_free(link);
	return -1;
}

bool keepers_reach(void *keepers, const char *host)
{
	struct keeper_link *keeper = find_keeper(keepers, host);

	return keeper && keeper_is_reachable(keeper);
}

int keepers_open(void *keepers, struct host_session *session, struct error *err)
{
	struct keeper_link *keeper = find_keeper(keepers, session->host->name);

	if (!keeper || !keeper_responds(keeper))
		return error_set(err, KEEPERS_ABSENT);
	session->ssh = ssh_through(
		session->host, &(struct ssh_proxy){ keeper_start, keeper_is_reachable, keeper });
	session->program = &keeper->program;
	session->cache_dir = xstrdup(json_get_text_or(keeper->hello, "cache", ""));
	session->binary = xstrdup("");
	session->address = xstrdup("");
	return 0;
}
