/* TCP connections between all pairs of ranks. A thread resumes broken ones; a progress thread
 * moves bytes while no other one waits, and calls the handler. */
#include "lib/system/limit.h"
#include "runtime/transport/transport.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/numbers.h"
#include "lib/config/opt.h"
#include "lib/system/clock.h"
#include "lib/system/digest.h"
#include "lib/system/file.h"
#include "lib/system/thread.h"
#include "runtime/transport/engine.h"
#include "runtime/transport/hello.h"
#include "runtime/transport/host.h"
#include "runtime/transport/mailbox.h"
#include "runtime/transport/pipe.h"
#include "runtime/transport/rendezvous.h"
#include "runtime/transport/route.h"
#include "runtime/transport/tcp_path.h"
#include "runtime/transport/tls.h"

static const double flush_s = 1;    /* time without progress of posted sends at close */
static const double resume_s = 5;   /* the same if they need a connection that broke */
static const double poll_s = 0.002; /* interval of checks for undelivered bytes at close */
static const double quiet_s =
	0.001; /* time without a waiting thread, then the progress thread leads */

/* Reserved for the set-up of shared memory, so that no other tag equals it. */
static const uint64_t setup_tag = UINT64_C(1) << 62;

struct tcp_params {
	bool encrypt, kernel_tls, shared_memory;
	int relay;
	int streams; /* 0: auto */
	double busy_poll_s;
};

enum relay { RELAY_NO, RELAY_AUTO };
static const char *const relay_words[] = { "no", "auto", NULL };
static const char *const stream_words[NET_STREAMS_MAX + 2] = { "auto", "1",  "2",  "3",	 "4",  "5",
							       "6",    "7",  "8",  "9",	 "10", "11",
							       "12",   "13", "14", "15", "16" };

static const struct opt options[] = {
	{ "encrypt", OPT_BOOL, offsetof(struct tcp_params, encrypt), "yes",
	  "encrypt traffic between ranks; peers are always authenticated" },
	{ "kernel_tls", OPT_BOOL, offsetof(struct tcp_params, kernel_tls), "no",
	  "let the kernel encrypt traffic between hosts, where it can" },
	{ "shared_memory", OPT_BOOL, offsetof(struct tcp_params, shared_memory), "yes",
	  "use shared memory between ranks on the same host" },
	{ "relay", OPT_CHOICE, offsetof(struct tcp_params, relay), "auto",
	  "relay traffic over SSH between hosts that cannot connect directly",
	  .choices = relay_words },
	{ "streams", OPT_CHOICE, offsetof(struct tcp_params, streams), "auto",
	  "TCP connections per pair of ranks; auto uses more on high-latency links",
	  .choices = stream_words },
	{ "look", OPT_SECONDS, offsetof(struct tcp_params, busy_poll_s), "0.1ms",
	  "time that a receiver busy-waits before sleeping", 0, 1 },
	{ 0 }
};

struct tcp {
	const struct net_env *env;
	struct mailbox *box;
	struct tls_setup *setup;
	struct rendezvous *rendezvous;
	int *streams; /* [world]: connections to each rank, set while connecting */
	size_t stream_bytes;
	struct engine *engine;
	struct host_memory *host; /* memory shared with ranks of this host, or NULL */
	uint64_t setup_sent;	  /* bytes of the set-up of shared memory */
	pthread_t progress;
	bool running;
	atomic_bool closing, aborted;
};

static void *progress(void *arg)
{
	struct tcp *self = arg;
	size_t left = 0;
	double start;

	while (!self->closing) {
		mailbox_rest(self->box, quiet_s);
		engine_progress(self->engine, clock_now() + 60);
	}
	start = self->aborted ? -resume_s : clock_now();
	while (!engine_all_delivered(self->engine) &&
	       clock_now() < start + (engine_has_suspended(self->engine) ? resume_s : flush_s)) {
		size_t before = left;

		engine_progress(self->engine, clock_now() + poll_s);
		left = engine_unsent(self->engine);
		if (left != before && !self->aborted)
			start = clock_now();
	}
	return NULL;
}

static void tcp_post_send(void *state, struct net_request *request)
{
	int rank = request->peer,
	    stream = NET_STREAM(request->tag); /* read before posting, which may free the request */
	struct tcp *self = state;

	mailbox_post_send(self->box, request);
	engine_push(self->engine, rank, stream);
}

static void tcp_post_recv(void *state, struct net_request *request)
{
	struct tcp *self = state;

	mailbox_post_recv(self->box, request);
}

static int tcp_wait(void *state, struct net_request *request, double deadline, struct error *err)
{
	struct tcp *self = state;

	if (!request->receive)
		engine_await(self->engine, request);
	if (mailbox_wait(self->box, request, deadline, err) == 0)
		return 0;
	if (!request->receive) /* a cancelled send that was begun has to be detected */
		engine_push(self->engine, request->peer, NET_STREAM(request->tag));
	return -1;
}

/* Sends or receives one message of the set-up of shared memory. */
static int transfer(struct tcp *self, struct net_request *request, struct error *err)
{
	request->tag = setup_tag;
	if (request->receive)
		tcp_post_recv(self, request);
	else
		tcp_post_send(self, request);
	return tcp_wait(self, request, clock_now() + self->env->timeout_s, err);
}

static int tcp_send_to(void *arg, int peer, const void *bytes, size_t length, struct error *err)
{
	struct net_request request = { .peer = peer,
				       .bytes = (void *)(uintptr_t)bytes,
				       .length = length };
	struct tcp *self = arg;

	self->setup_sent += length;
	return transfer(self, &request, err);
}

static int receive_from(void *arg, int peer, void *bytes, size_t length, struct error *err)
{
	struct net_request request = {
		.peer = peer, .bytes = bytes, .length = length, .receive = true
	};

	return transfer(arg, &request, err);
}

/* Barrier of the ranks of this host after the set-up: if a rank closed before another one reads its
 * pipes, its messages would stay unread in shared memory, as its connection has ended. The first
 * rank collects a message from each of the others, then answers. */
static int host_barrier(struct tcp *self, struct error *err)
{
	struct pipe_end in, out;
	unsigned char word = 0;

	for (int rank = 0; rank < self->env->world; rank++) {
		if (!host_pipes(self->host, rank, &in, &out))
			continue;
		if (rank < self->env->rank)
			return tcp_send_to(self, rank, &word, 1, err) < 0
				       ? -1
				       : receive_from(self, rank, &word, 1, err);
		if (receive_from(self, rank, &word, 1, err) < 0)
			return -1;
	}
	for (int rank = 0; rank < self->env->world; rank++)
		if (host_pipes(self->host, rank, &in, &out) &&
		    tcp_send_to(self, rank, &word, 1, err) < 0)
			return -1;
	return 0;
}

static int share_memory(struct tcp *self, struct error *err)
{
	const struct host_link link = { tcp_send_to, receive_from, self };
	struct pipe_end in, out;

	if (host_share_memory(&self->host, self->env, &link, err) < 0)
		return -1;
	if (!self->host)
		return 0;
	engine_share(self->engine, host_sleeper(self->host), host_wake_fd(self->host));
	for (int rank = 0; rank < self->env->world; rank++)
		if (host_pipes(self->host, rank, &in, &out))
			engine_use_pipes(self->engine, rank, &in, &out);
	return host_barrier(self, err);
}

/* Connections that the user has asked for are encrypted in parallel, on this rank's share of CPUs.
 */
static struct engine_params engine_params(const struct tcp_params *params,
					  const struct net_env *env)
{
	size_t ranks = 0, shards = 0;

	for (int rank = 0; rank < env->world; rank++)
		ranks += strcmp(env->peers[rank].host, env->peers[env->rank].host) == 0;
	if (params->encrypt && params->streams > 1 && ranks < (size_t)env->world)
		shards = numbers_min(limit_cpus() / ranks,
				     numbers_min((size_t)params->streams, ENGINE_SHARDS_MAX));
	return (struct engine_params){ params->busy_poll_s, shards ? (int)shards : 1 };
}

static int tcp_open(void *state, const void *params, const struct net_env *env,
		    net_handler *deliver, void *arg, struct error *err)
{
	const struct tcp_params *tcp_params = params;
	struct tcp *self = state;
	int listener = env->listener;
	struct hello mine = { .version = HELLO_VERSION,
			      .job = env->job,
			      .view = env->view,
			      .rank = env->rank,
			      .world = env->world,
			      .encrypt = tcp_params->encrypt,
			      .streams = tcp_params->streams };

	self->env = env;
	self->streams = xcalloc((size_t)env->world, sizeof(*self->streams));
	for (int rank = 0; rank < env->world; rank++)
		self->streams[rank] = 1;
	self->box = mailbox_new(env, self->streams, deliver, arg);
	self->setup = tls_setup_new(env->key, err);
	self->engine =
		engine_new(self->box, env, self->streams, engine_params(tcp_params, env), err);
	if (!self->setup || !self->engine ||
	    random_bytes(&mine.secret, sizeof(mine.secret), err) < 0) {
		file_close(&listener);
		return -1;
	}
	self->rendezvous = rendezvous_new(
		&(struct route_env){ .net = env,
				     .may_relay = tcp_params->relay == RELAY_AUTO &&
						  env->relay_service && env->relay_service->ask,
				     .kernel_tls = tcp_params->kernel_tls,
				     .setup = self->setup,
				     .mine = mine,
				     .engine = self->engine,
				     .streams = self->streams });
	if (rendezvous_connect(self->rendezvous, err) < 0)
		return -1;
	/* BBR is fastest on the fewest connections whose send buffers suffice: the slowest of many
	 * short flows delays a collective. CUBIC and limits per flow need all connections. */
	self->stream_bytes = !tcp_params->streams && engine_is_tuned(self->engine)
				     ? TCP_PATH_WINDOW
				     : NET_STREAM_BYTES;
	if (engine_start(self->engine, err) < 0 ||
	    thread_start(&self->progress, progress, self, err) < 0)
		return -1;
	self->running = true;
	return tcp_params->shared_memory ? share_memory(self, err) : 0;
}

static void tcp_abort(void *state, const char *why)
{
	struct tcp *self = state;

	self->aborted = true;
	mailbox_abort(self->box, why);
}

static void tcp_revoke(void *state, bool revoked)
{
	struct tcp *self = state;

	mailbox_revoke(self->box, revoked);
}

static void tcp_drop(void *state, int peer)
{
	struct tcp *self = state;

	engine_drop(self->engine, peer);
}

static void tcp_close(void *state)
{
	struct tcp *self = state;

	if (self->running) {
		self->closing = true;
		mailbox_rouse(self->box);
		engine_wake(self->engine);
		pthread_join(self->progress, NULL);
	}
	if (self->engine)
		engine_stop(self->engine); /* its threads report breaks to the rendezvous */
	rendezvous_free(self->rendezvous);
	mailbox_free(self->box); /* first, as the connections own the arrivals */
	engine_free(self->engine);
	host_free(self->host);
	tls_setup_free(self->setup);
	free(self->streams);
}

static struct net_overhead tcp_overhead(void *state)
{
	struct tcp *self = state;
	struct net_overhead overhead = engine_overhead(self->engine);

	overhead.control += self->setup_sent;
	return overhead;
}

/* Ranks of one host need only one connection, as messages go through shared memory. */
static int tcp_streams(void *state, int peer)
{
	struct tcp *self = state;
	const struct net_shared *shared = self->host ? host_shared(self->host) : NULL;

	return shared && shared->places[peer] >= 0 ? 1 : self->streams[peer];
}

static size_t tcp_stream_bytes(void *state)
{
	return ((struct tcp *)state)->stream_bytes;
}

static void tcp_limit(void *state, size_t bytes)
{
	struct tcp *self = state;

	engine_limit(self->engine, bytes);
}

static const struct net_shared *tcp_shared(void *state)
{
	struct tcp *self = state;

	return self->host ? host_shared(self->host) : NULL;
}

static int tcp_check(void *state, int peer, struct error *err)
{
	struct tcp *self = state;

	return mailbox_check(self->box, peer, err);
}

#define OPERATIONS                                                                            \
	.state_size = sizeof(struct tcp), .open = tcp_open, .post_send = tcp_post_send,       \
	.post_recv = tcp_post_recv, .wait = tcp_wait, .abort = tcp_abort, .close = tcp_close, \
	.overhead = tcp_overhead, .streams = tcp_streams, .stream_bytes = tcp_stream_bytes,   \
	.limit = tcp_limit, .shared = tcp_shared, .check = tcp_check, .revoke = tcp_revoke,   \
	.drop = tcp_drop

const struct transport transport_tcp = {
	.entry = { .name = "tcp",
		   .summary = "TCP connections between all pairs of ranks, with TLS 1.3",
		   .options = options,
		   .params_size = sizeof(struct tcp_params) },
	OPERATIONS,
};

const struct transport transport_nccl = {
	.entry = { .name = "nccl",
		   .summary =
			   "like tcp, but sums GPU gradients across hosts with NCCL (unencrypted)",
		   .options = options,
		   .params_size = sizeof(struct tcp_params) },
	.nccl = true,
	OPERATIONS,
};
