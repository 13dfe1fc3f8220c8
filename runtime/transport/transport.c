/* `net`: a thin layer over a transport. Counts bytes, checks the contract, routes messages over
 * emulated links and injects faults for tests. */
#include "runtime/transport/transport.h"

#include <assert.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/buf.h"
#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"
#include "lib/system/clock.h"
#include "runtime/transport/emulate.h"
#include "runtime/transport/queue.h"
#include "runtime/transport/queue_delay.h"
#include "runtime/transport/stripe.h"

#define TIMESTAMP_TAG (NET_TAG_UNSOLICITED | UINT64_C(1) << 55)
#define GENERATION    (UINT64_C(1) << 49)
#define GENERATIONS   (NET_TAG_SCRIPT - GENERATION) /* a mask */
#define CONFIRM_S     20.0			    /* for the orchestrator to notice a lost host */
#define LOOK_S	      0.005

struct net {
	const struct transport *transport;
	struct net_env env;
	/* A subset has only `parent`, `ranks`, env.rank, env.world and payload_sent. */
	struct net *parent;
	const int *ranks;
	void *state;
	struct striper *striper;
	struct emulator *emulator; /* link emulator; NULL: none */
	struct queue_delay *queue_delay;
	atomic_bool timestamps; /* set by net_watch_queues */

	pthread_mutex_t serve_lock; /* guards the next four lines; held while a handler runs */
	net_handler *handler, *script_handler;
	void *arg, *script_arg;
	const struct net *served; /* the subset whose handler it is, or this net */
	struct queue script_backlog;

	pthread_mutex_t abort_lock; /* held while `why` or `dropped` is set */
	char *_Atomic why;
	atomic_bool *dropped; /* [world + 1], with a last entry for any rank; NULL: not tolerant */
	_Atomic uint64_t generation; /* a multiple of GENERATION */

	atomic_uint_fast64_t payload_sent, payload_received, control_sent, messages;
	struct net_fault fault; /* set before the first message */
};

/* Returns the number that a rank of the parent has in a subset, or -1. */
static int index_in(const struct net *subset, int rank)
{
	for (int i = 0; i < subset->env.world; i++)
		if (subset->ranks[i] == rank)
			return i;
	return -1;
}

static uint64_t current_tag(const struct net *net, uint64_t tag)
{
	return tag & NET_TAG_SCRIPT ? tag : tag | net->generation;
}

static void deliver(void *arg, int peer, uint64_t tag, const void *bytes, size_t length)
{
	struct net *net = arg;

	if (tag == NET_TAG_STREAM(TIMESTAMP_TAG, NET_STREAM(tag))) {
		struct wire wire = wire_reader(bytes, length);

		queue_delay_add(net->queue_delay, peer, wire_get_f64(&wire), clock_now());
		return;
	}
	pthread_mutex_lock(&net->serve_lock);
	if ((tag & NET_TAG_SCRIPT) && net->script_handler)
		net->script_handler(net->script_arg, peer, tag, bytes, length);
	else if (tag & NET_TAG_SCRIPT)
		queue_add(&net->script_backlog, queue_detach(peer, tag, bytes, length));
	else if (net->handler && (!net->dropped || (tag & GENERATIONS) == net->generation) &&
		 (net->served == net || (peer = index_in(net->served, peer)) >= 0))
		net->handler(net->arg, peer, tag - net->generation, bytes, length);
	pthread_mutex_unlock(&net->serve_lock);
}

/* Passes on a message that arrived over emulated links. */
static void carry(void *arg, struct net_request *message)
{
	struct net *net = arg;

	net->transport->post_send(net->state, message);
}

struct net *net_open(const struct part *transport, const struct net_env *env, struct error *err)
{
	struct net *net = xcalloc(1, sizeof(*net));
	int status;

	assert(env->rank >= 0 && env->rank < env->world);
	net->transport = PART_AS(transport, struct transport);
	net->env = *env;
	net->state = xcalloc(1, net->transport->state_size);
	net->queue_delay = queue_delay_new(env->world);
	pthread_mutex_init(&net->serve_lock, NULL);
	pthread_mutex_init(&net->abort_lock, NULL);
	net->striper = striper_new(net->transport, net->state, env->world, deliver, net);
	status = net->transport->open(net->state, transport->params, &net->env, striper_deliver,
				      net->striper, err);
	memory_wipe(net->env.key, sizeof(net->env.key)); /* the transport has its own copy by now */
	if (status == 0) {
		net->emulator = env->hub ? net_hub_emulator(env->hub) : NULL;
		if (net->emulator)
			emulator_join(net->emulator, env->rank, carry, net);
		return net;
	}
	err->kind = ERROR_PEER;
	net_close(net);
	return NULL;
}

struct net *net_subset(struct net *parent, const int *ranks, int count)
{
	struct net *net = xcalloc(1, sizeof(*net));

	assert(!parent->parent);
	net->parent = parent;
	net->ranks = ranks;
	net->env.world = count;
	net->env.rank = index_in(net, parent->env.rank);
	assert(net->env.rank >= 0);
	return net;
}

/* Returns the net that has the connections. */
static struct net *whole(const struct net *net)
{
	return net->parent ? net->parent : (struct net *)(uintptr_t)net;
}

/* Like `whole`, and gives *rank its number in that net. */
static struct net *resolve(const struct net *net, int *rank)
{
	assert(*rank >= 0 && *rank < net->env.world);
	if (net->parent)
		*rank = net->ranks[*rank];
	return whole(net);
}

/* Like `resolve`, for a message with `payload` bytes. */
static struct net *resolve_send(struct net *net, int *peer, size_t payload)
{
	if (net->parent)
		atomic_fetch_add(&net->payload_sent, payload);
	return resolve(net, peer);
}

int net_rank(const struct net *net)
{
	return net->env.rank;
}

int net_world(const struct net *net)
{
	return net->env.world;
}

const char *net_host(const struct net *net, int rank)
{
	net = resolve(net, &rank);
	return net->emulator ? emulator_host(net->emulator, rank) : net->env.peers[rank].host;
}

int net_streams(const struct net *net, int peer)
{
	net = resolve(net, &peer);
	return net->transport->streams ? net->transport->streams(net->state, peer) : 1;
}

bool net_is_relayed(const struct net *net, int peer)
{
	net = resolve(net, &peer);
	return net->env.peers[peer].was_relayed;
}

double net_timeout(const struct net *net)
{
	return whole(net)->env.timeout_s;
}

size_t net_stream_bytes(const struct net *net)
{
	return striper_part_bytes(whole(net)->striper);
}

void net_limit_incoming(struct net *net, size_t bytes)
{
	net = whole(net);
	if (net->transport->limit)
		net->transport->limit(net->state, bytes);
}

static void check_message(const struct net *net, int peer, const void *bytes, size_t length)
{
	assert(peer >= 0 && peer < net->env.world && peer != net->env.rank);
	assert((bytes || length == 0) && length <= NET_LENGTH_MAX);
}

/* Delays the next message as the injected fault demands; true: it fails. */
static bool apply_fault(struct net *net)
{
	uint64_t number = atomic_fetch_add(&net->messages, 1) + 1;

	if (net->fault.delay_s > 0)
		clock_sleep(net->fault.delay_s);
	return net->fault.fail_after && number >= net->fault.fail_after;
}

static void count_sent(struct net *net, size_t length)
{
	atomic_fetch_add(&net->payload_sent, length);
	if (net->env.sent)
		atomic_fetch_add_explicit(net->env.sent, 1, memory_order_relaxed);
}

/* A send to a lost peer skips the emulator, so that the transport reports it at once. */
static void send_message(struct net *net, struct net_request *request)
{
	struct error ignored;

	if (net->emulator && net_check(net, request->peer, &ignored) == 0)
		emulator_send(net->emulator, net->env.rank, request);
	else
		striper_post_send(net->striper, request);
}

static bool is_remote(const struct net *net, int peer)
{
	return strcmp(net_host(net, peer), net_host(net, net->env.rank)) != 0;
}

static void send_timestamp(struct net *net, int peer, int stream)
{
	SCOPED_BUF struct buf now = { 0 };

	wire_put_f64(&now, clock_now());
	atomic_fetch_add(&net->control_sent, now.length);
	send_message(net, queue_detach(peer, NET_TAG_STREAM(TIMESTAMP_TAG, stream), now.data,
				       now.length));
}

/* Follows some messages to other hosts with a timestamp, on the same connection. */
static void sample_queue(struct net *net, int peer, uint64_t tag)
{
	if (net->timestamps && is_remote(net, peer) &&
	    queue_delay_is_due(net->queue_delay, peer, clock_now()))
		send_timestamp(net, peer, NET_STREAM(tag));
}

/* The first timestamp finds the link idle, and gives the peer its base delay. */
void net_watch_queues(struct net *net)
{
	for (int peer = 0; peer < net->env.world; peer++)
		if (is_remote(net, peer))
			send_timestamp(net, peer, 0);
	net->timestamps = true;
}

double net_queue_delay(struct net *net, int *peer)
{
	return queue_delay_take(net->queue_delay, peer);
}

void net_post_send(struct net *net, int peer, uint64_t tag, const void *bytes, size_t length,
		   struct net_request *request)
{
	net = resolve_send(net, &peer, length);
	check_message(net, peer, bytes, length);
	assert(tag < NET_TAG_UNSOLICITED);
	tag = current_tag(net, tag);
	*request = (struct net_request){
		.bytes = (void *)(uintptr_t)bytes, .length = length, .tag = tag, .peer = peer
	};
	if (apply_fault(net)) {
		request->problem = "injected fault";
		request->done = true;
		return;
	}
	count_sent(net, length);
	send_message(net, request);
	sample_queue(net, peer, tag);
}

static void post_recv(struct net *net, struct net_request *request)
{
	net = resolve(net, &request->peer);
	check_message(net, request->peer, request->bytes, request->length);
	assert(request->tag < NET_TAG_UNSOLICITED);
	request->tag = current_tag(net, request->tag);
	striper_post_recv(net->striper, request);
}

void net_post_recv(struct net *net, int peer, uint64_t tag, void *bytes, size_t length,
		   struct net_request *request)
{
	*request = (struct net_request){
		.bytes = bytes, .length = length, .tag = tag, .peer = peer, .receive = true
	};
	post_recv(net, request);
}

void net_post_recv_up_to(struct net *net, int peer, uint64_t tag, void *bytes, size_t most,
			 struct net_request *request)
{
	*request = (struct net_request){ .bytes = bytes,
					 .length = most,
					 .tag = tag,
					 .peer = peer,
					 .receive = true,
					 .up_to = true };
	post_recv(net, request);
}

size_t net_received(const struct net_request *request)
{
	return request->length;
}

double net_arrival(const struct net_request *request)
{
	return request->arrival;
}

static int wait_until(struct net *net, struct net_request *request, double deadline,
		      struct error *err)
{
	if (net->emulator && !request->receive)
		return emulator_wait(net->emulator, net->env.rank, request, deadline, err);
	if (striper_wait(net->striper, request, deadline, err) < 0)
		return -1;
	if (request->receive)
		atomic_fetch_add(&net->payload_received, request->length);
	return 0;
}

int net_wait(struct net *net, struct net_request *request, struct error *err)
{
	return wait_until(whole(net), request, clock_now() + net_timeout(net), err);
}

int net_wait_all(struct net *net, struct net_request *requests, size_t count, struct error *err)
{
	double deadline = clock_now() + net_timeout(net);
	struct error later;
	int status = 0;

	for (size_t i = 0; i < count; i++)
		if (wait_until(whole(net), &requests[i], deadline, status ? &later : err) < 0)
			status = -1;
	return status;
}

static int send_detached(struct net *net, int peer, uint64_t tag, const void *bytes, size_t length,
			 struct error *err)
{
	check_message(net, peer, bytes, length);
	assert(tag >= NET_TAG_UNSOLICITED);
	if (apply_fault(net))
		return error_peer(err, "injected fault");
	send_message(net, queue_detach(peer, current_tag(net, tag), bytes, length));
	sample_queue(net, peer, tag);
	return 0;
}

int net_notify(struct net *net, int peer, uint64_t tag, const void *bytes, size_t length,
	       struct error *err)
{
	net = resolve(net, &peer);
	atomic_fetch_add(&net->control_sent, length);
	return send_detached(net, peer, tag, bytes, length, err);
}

int net_push(struct net *net, int peer, uint64_t tag, const void *bytes, size_t length,
	     struct error *err)
{
	net = resolve_send(net, &peer, length);
	count_sent(net, length);
	return send_detached(net, peer, tag, bytes, length, err);
}

void net_serve(struct net *net, net_handler *handler, void *arg)
{
	struct net *server = whole(net);

	pthread_mutex_lock(&server->serve_lock);
	server->handler = handler;
	server->arg = arg;
	server->served = net;
	pthread_mutex_unlock(&server->serve_lock);
}

void net_serve_script(struct net *net, net_handler *handler, void *arg)
{
	pthread_mutex_lock(&net->serve_lock);
	net->script_handler = handler;
	net->script_arg = arg;
	while (handler && net->script_backlog.first) {
		SCOPED_FREE struct net_request *message = queue_take(&net->script_backlog);

		handler(arg, message->peer, message->tag, message->bytes, message->length);
	}
	pthread_mutex_unlock(&net->serve_lock);
}

const struct net_shared *net_shared(const struct net *net)
{
	if (net->parent || net->emulator || net->dropped || !net->transport->shared)
		return NULL;
	return net->transport->shared(net->state);
}

int net_shared_use(struct net *net, size_t sent, size_t received, struct error *err)
{
	if (apply_fault(net))
		return error_peer(err, "injected fault");
	count_sent(net, sent);
	atomic_fetch_add(&net->payload_received, received);
	return 0;
}

int net_check(struct net *net, int peer, struct error *err)
{
	net = resolve(net, &peer);
	return net->transport->check(net->state, peer, err);
}

int net_check_all(struct net *net, struct error *err)
{
	for (int peer = 0; peer < net_world(net); peer++)
		if (peer != net_rank(net) && net_check(net, peer, err) < 0)
			return -1;
	return 0;
}

void net_abort(struct net *net, const char *why)
{
	net = whole(net);
	pthread_mutex_lock(&net->abort_lock);
	if (!net->why) {
		net->why = xstrdup(why);
		net->transport->abort(net->state, net->why);
		if (net->emulator)
			emulator_abort(net->emulator, net->env.rank, net->why);
	}
	pthread_mutex_unlock(&net->abort_lock);
}

void net_tolerate(struct net *net)
{
	if (net->transport->revoke)
		net->dropped = xcalloc((size_t)net->env.world + 1, sizeof(*net->dropped));
}

bool net_is_tolerant(const struct net *net)
{
	return whole(net)->dropped;
}

void net_revoke(struct net *net, const char *why)
{
	net = whole(net);
	if (net->dropped)
		net->transport->revoke(net->state, true);
	else
		net_abort(net, why);
}

void net_drop(struct net *net, int peer)
{
	if (!net->dropped)
		return;
	pthread_mutex_lock(&net->abort_lock);
	net->dropped[peer] = true;
	net->dropped[net->env.world] = true;
	net->transport->revoke(net->state, true);
	net->transport->drop(net->state, peer);
	pthread_mutex_unlock(&net->abort_lock);
}

int net_renew(struct net *net, int lost, struct error *err)
{
	int dropped = 0;

	if (net->generation == GENERATIONS)
		return error_set(err, "too many hosts were lost since the script started");
	net->generation += GENERATION;
	pthread_mutex_lock(&net->abort_lock);
	for (int peer = 0; peer < net->env.world; peer++)
		dropped += net->dropped[peer];
	net->dropped[net->env.world] = dropped > lost;
	net->transport->revoke(net->state, dropped > lost);
	pthread_mutex_unlock(&net->abort_lock);
	return 0;
}

bool net_is_dropped(const struct net *net, int peer)
{
	return net->dropped && net->dropped[peer < 0 ? net->env.world : peer];
}

bool net_await_drop(struct net *net, int peer)
{
	double deadline = clock_now() + CONFIRM_S;

	while (net->dropped && !net_is_dropped(net, peer) && !net->why && clock_now() < deadline)
		clock_sleep(LOOK_S);
	return net_is_dropped(net, peer);
}

struct net_bytes net_bytes(const struct net *net)
{
	struct net_overhead overhead = { 0 };

	if (net->transport->overhead)
		overhead = net->transport->overhead(net->state);
	return (struct net_bytes){
		.payload_sent = atomic_load(&net->payload_sent),
		.payload_received = atomic_load(&net->payload_received),
		.header_sent = overhead.header,
		.control_sent = overhead.control + atomic_load(&net->control_sent),
	};
}

uint64_t net_payload_sent(const struct net *net)
{
	return atomic_load(&net->payload_sent);
}

void net_inject(struct net *net, struct net_fault fault)
{
	net->fault = fault;
}

void net_close(struct net *net)
{
	if (!net || net->parent) {
		free(net);
		return;
	}
	if (net->emulator)
		emulator_leave(net->emulator, net->env.rank, clock_now() + net->env.timeout_s);
	net->transport->close(net->state);
	striper_free(net->striper);
	queue_free(&net->script_backlog);
	pthread_mutex_destroy(&net->serve_lock);
	pthread_mutex_destroy(&net->abort_lock);
	queue_delay_free(net->queue_delay);
	free(net->why);
	free(net->dropped);
	free(net->state);
	free(net);
}
