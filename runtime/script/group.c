/* The worker's side of a script's process group. The script opens a channel for each of its groups:
 * a socket, a shared buffer, and a thread that answers one request at a time. */
#define _GNU_SOURCE /* memfd_create */
#include "runtime/script/group.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <unistd.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/protocol/file_rules.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/local.h"
#include "runtime/script/group_coll.h"
#include "runtime/script/group_mail.h"
#include "runtime/transport/fd_socket.h"
#include "runtime/transport/transport.h"

/* Time for the last barrier's messages to arrive, because an abort drops those on emulated links.
 */
static const double FLIGHT_S = 1;
static const double WAITING_S = 0.15; /* a waiting script reports every 0.1 s */

struct group_channel {
	struct group_channel *next;
	struct group_service *service;
	pthread_t thread;
	bool first;	       /* the script has exited when this channel closes */
	unsigned plan_version; /* of coll.plan */
	struct group_coll coll;
	int socket; /* closed under service->lock */
	bool busy;  /* service->lock: a collective is running */
};

struct group_service {
	struct net *net;
	struct group_mail *mail;
	pthread_mutex_t lock; /* guards the fields below */
	struct group_channel *channels;
	struct group_plan plan;
	unsigned plan_version;
	double seconds;
	double waited; /* clock_now when the script last reported that it is waiting */
	bool ending;
};

struct reply {
	struct buf body;
	int fd; /* passed to the script; -1: none */
};

static int channel_open(struct group_service *service, int *fd, struct error *err);

static bool channel_read(const struct group_channel *channel, void *out, size_t length)
{
	for (char *to = out; length > 0;) {
		ssize_t got = recv(channel->socket, to, length, MSG_WAITALL);

		if (got == 0 || (got < 0 && errno != EINTR))
			return false;
		to += got > 0 ? got : 0;
		length -= got > 0 ? (size_t)got : 0;
	}
	return true;
}

static void channel_unmap(struct group_coll *coll)
{
	if (coll->memory)
		munmap(coll->memory, coll->memory_bytes);
	coll->memory = NULL;
	coll->memory_bytes = 0;
}

static int channel_map(struct group_coll *coll, int *fd, struct error *err)
{
	size_t bytes = coll->request.bytes;
	void *memory = MAP_FAILED;

	channel_unmap(coll);
	*fd = memfd_create("dstrain-group", MFD_CLOEXEC);
	if (*fd >= 0 && ftruncate(*fd, (off_t)bytes) == 0)
		memory = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, *fd, 0);
	if (memory == MAP_FAILED)
		return error_set(err, "cannot share %zu bytes of memory with the script: %s", bytes,
				 strerror(errno));
	coll->memory = memory;
	coll->memory_bytes = bytes;
	return 0;
}

static void put_layout(const struct net *net, struct buf *out)
{
	const struct net_shared *shared = net_shared(net);

	wire_put_u32(out, (uint32_t)net_rank(net));
	for (int rank = 0; rank < net_world(net); rank++) {
		int first = 0;

		while (strcmp(net_host(net, first), net_host(net, rank)) != 0)
			first++;
		wire_put_u32(out, (uint32_t)first);
		wire_put_u32(out, shared && shared->places[rank] >= 0);
	}
}

/* The body has a directory and names, as texts. `total` is file_rules.requested, and `bytes` limits
 * the search for secrets. The reply has a line for each name: its action, and its kind of secret.
 */
static int classify_files(const struct group_coll *coll, struct buf *out, struct error *err)
{
	struct wire wire = wire_reader(coll->body.data, coll->body.length);
	SCOPED_FREE char *root = wire_get_text(&wire);
	struct file_rules rules = file_rules_open(root, FILE_SHARING, coll->request.total != 0);

	while (wire.left && !wire.failed) {
		SCOPED_FREE char *name = wire_get_text(&wire);
		enum secrecy secrecy;
		enum file_action action =
			file_rules_examine(&rules, name, coll->request.bytes, &secrecy);

		buf_addf(out, "%u%s\n", action,
			 secrecy_withholds(secrecy) ? secrecy_describe(secrecy) : "");
	}
	file_rules_release(&rules);
	return wire.failed ? error_set(err, "cannot classify files (protocol error)") : 0;
}

static void count_direct(struct group_service *service, const struct group_request *request)
{
	net_shared_use(service->net, request->bytes, request->bytes, IGNORE_ERROR);
	pthread_mutex_lock(&service->lock);
	service->seconds += (double)request->total * 1e-9;
	if (request->total == 0)
		service->waited = clock_now();
	pthread_mutex_unlock(&service->lock);
}

static int channel_collective(struct group_channel *channel, struct buf *reply, struct error *err)
{
	struct group_service *service = channel->service;
	double start = clock_now();
	int status;

	pthread_mutex_lock(&service->lock);
	channel->busy = !service->ending;
	if (channel->plan_version != service->plan_version) {
		struct group world = group_plan_world(&service->plan, service->net);

		group_plan_set(&channel->coll.plan, &world, service->plan.algorithm);
		channel->plan_version = service->plan_version;
	}
	pthread_mutex_unlock(&service->lock);
	if (!channel->busy)
		return error_set(err, "the process group has been closed");
	status = group_coll_run(&channel->coll, reply, err);
	pthread_mutex_lock(&service->lock);
	channel->busy = false;
	service->seconds += clock_now() - start;
	pthread_mutex_unlock(&service->lock);
	return status;
}

static int channel_run(struct group_channel *channel, struct reply *reply, struct error *err)
{
	struct group_service *service = channel->service;
	struct group_coll *coll = &channel->coll;
	int peer = (int)coll->request.peer;

	switch (coll->request.kind) {
	case GROUP_LAYOUT: put_layout(service->net, &reply->body); return 0;
	case GROUP_OPEN: return channel_open(service, &reply->fd, err);
	case GROUP_MAP: return channel_map(coll, &reply->fd, err);
	case GROUP_POST:
		if (peer < 0 || peer >= net_world(service->net) || peer == net_rank(service->net))
			return error_set(err, "cannot send to rank %d", peer);
		return group_mail_post(service->mail, peer, &coll->body, err);
	case GROUP_COLLECT: return group_mail_collect(service->mail, &reply->body, err);
	case GROUP_QUERY: return group_mail_query(service->mail, &coll->body, &reply->body, err);
	case GROUP_CLASSIFY: return classify_files(coll, &reply->body, err);
	default: return channel_collective(channel, &reply->body, err);
	}
}

/* A reply is a failure flag and a length, as u64, and then the result or the error text. Returns
 * false once the script has closed the channel. */
static bool channel_answer(struct group_channel *channel)
{
	struct group_coll *coll = &channel->coll;
	struct reply reply = { .fd = -1 };
	uint64_t head[2];
	struct error err;
	bool open;

	coll->body.length = 0;
	if (!channel_read(channel, &coll->request, sizeof(coll->request)) ||
	    coll->request.length > UINT32_MAX ||
	    !channel_read(channel, buf_reserve(&coll->body, coll->request.length),
			  coll->request.length))
		return false;
	coll->body.length = coll->request.length;
	if (coll->request.kind == GROUP_COUNT) {
		count_direct(channel->service, &coll->request);
		return true;
	}
	head[0] = channel_run(channel, &reply, &err) < 0;
	if (head[0]) {
		buf_release(&reply.body);
		buf_addf(&reply.body, "%s", err.text);
		file_close(&reply.fd);
	}
	head[1] = reply.body.length;
	open = reply.fd < 0
		       ? local_send(channel->socket, head, sizeof(head))
		       : !fd_socket_pass(channel->socket, head, sizeof(head), &reply.fd, 1, &err);
	open = open && local_send(channel->socket, reply.body.data, reply.body.length);
	file_close(&reply.fd);
	buf_release(&reply.body);
	return open;
}

/* An empty notice tells the other scripts that this one has exited. */
static void announce_exit(struct group_service *service)
{
	for (int peer = 0; peer < net_world(service->net); peer++)
		if (peer != net_rank(service->net))
			group_mail_post(service->mail, peer, &(struct buf){ 0 }, IGNORE_ERROR);
}

static void *channel_serve(void *arg)
{
	struct group_channel *channel = arg;
	struct group_service *service = channel->service;
	bool ending;

	while (channel_answer(channel))
		;
	channel_unmap(&channel->coll);
	group_plan_release(&channel->coll.plan);
	buf_release(&channel->coll.body);
	pthread_mutex_lock(&service->lock);
	ending = service->ending;
	pthread_mutex_unlock(&service->lock);
	if (channel->first && !ending)
		announce_exit(service);
	pthread_mutex_lock(&service->lock);
	file_close(&channel->socket);
	pthread_mutex_unlock(&service->lock);
	return NULL;
}

/* Joins and frees the channels in a list: all, or only those that have closed. */
static void channels_reap(struct group_channel **link, bool all)
{
	while (*link) {
		struct group_channel *channel = *link;

		if (!all && channel->socket >= 0) {
			link = &channel->next;
			continue;
		}
		pthread_join(channel->thread, NULL);
		*link = channel->next;
		free(channel);
	}
}

/* Sets *fd to the script's end of a new channel. */
static int channel_open(struct group_service *service, int *fd, struct error *err)
{
	struct group_channel *channel;
	int pair[2], problem = ECANCELED;

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, pair) < 0)
		return error_set(err, "cannot create a socket: %s", strerror(errno));
	*fd = pair[1];
	channel = xmalloc(sizeof(*channel));
	*channel = (struct group_channel){ .service = service,
					   .socket = pair[0],
					   .coll = { .net = service->net } };
	pthread_mutex_lock(&service->lock);
	if (!service->ending) {
		channel->first = !service->channels;
		channels_reap(&service->channels, false);
		problem = pthread_create(&channel->thread, NULL, channel_serve, channel);
	}
	if (problem == 0) {
		channel->next = service->channels;
		service->channels = channel;
	}
	pthread_mutex_unlock(&service->lock);
	if (problem == 0)
		return 0;
	file_close(&channel->socket);
	free(channel);
	return error_set(err, "cannot start a thread for the process group: %s", strerror(problem));
}

int group_service_start(struct group_service **out, int *socket, struct net *net,
			const struct group *world, struct error *err)
{
	struct group_service *service = xcalloc(1, sizeof(*service));

	service->net = net;
	service->mail = group_mail_new(net);
	pthread_mutex_init(&service->lock, NULL);
	group_service_plan(service, world, COLL_AUTO);
	if (channel_open(service, socket, err) < 0) {
		group_service_end(service);
		return -1;
	}
	*out = service;
	return 0;
}

void group_service_plan(struct group_service *service, const struct group *planned,
			enum coll_algorithm algorithm)
{
	pthread_mutex_lock(&service->lock);
	group_plan_set(&service->plan, planned, algorithm);
	service->plan_version++;
	pthread_mutex_unlock(&service->lock);
}

double group_service_times(struct group_service *service)
{
	double seconds;

	pthread_mutex_lock(&service->lock);
	seconds = service->seconds;
	pthread_mutex_unlock(&service->lock);
	return seconds;
}

bool group_service_is_busy(struct group_service *service)
{
	bool busy;

	pthread_mutex_lock(&service->lock);
	busy = clock_now() < service->waited + WAITING_S;
	for (struct group_channel *channel = service->channels; channel; channel = channel->next)
		busy |= channel->busy;
	pthread_mutex_unlock(&service->lock);
	return busy;
}

void group_service_end(struct group_service *service)
{
	bool busy = false;

	if (!service)
		return;
	pthread_mutex_lock(&service->lock);
	service->ending = true;
	for (struct group_channel *channel = service->channels; channel; channel = channel->next) {
		busy |= channel->busy;
		if (channel->socket >= 0)
			shutdown(channel->socket, SHUT_RDWR);
	}
	pthread_mutex_unlock(&service->lock);
	if (busy && net_check_all(service->net, IGNORE_ERROR) == 0)
		clock_sleep(FLIGHT_S);
	if (busy)
		net_abort(service->net, "the script ended during a collective");
	group_mail_close(service->mail);
	channels_reap(&service->channels, true);
	group_mail_free(service->mail);
	group_plan_release(&service->plan);
	pthread_mutex_destroy(&service->lock);
	free(service);
}
