/* Connection policy for one peer: which side dials, at which address, and for how long. */
#include "runtime/transport/route.h"

#include <math.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/system/clock.h"
#include "lib/system/log.h"
#include "runtime/transport/engine.h"
#include "runtime/transport/tcp_path.h"
#include "runtime/transport/tls.h"

static const double direct_s = 5;	/* time for direct attempts: at least three SYNs */
static const double recheck_s = 1;	/* the same for hosts that needed the relay before */
static const double reverse_s = 0.25;	/* delay before the lower rank dials */
static const double prefer_s = 0.2;	/* head start of the address that the peer listens on */
static const double redial_s = 0.05;	/* delay before a retry; grows with each failure */
static const double redial_max_s = 0.5; /* and its limit */
static const double attempt_s = 2;	/* time for an attempt to resume, without round trips */
static const double relay_retry_s = 5;	/* delay before a failed relay is dialled again */
static const double abandoned_s = 60;	/* time for a superseded handshake to end by itself */

/* All ranks start their handshakes at once, so larger runs need more time for each. */
enum { FEW_RANKS = 16 };
static const double per_rank_s = 0.25;

/* Index of the first connection's attempts at the peer's public address. */
enum { PUBLIC = NET_STREAMS_MAX };

/* One connection, and the attempts to establish it. */
struct connection {
	bool established, resuming;
	struct handshake *dialling; /* borrowed; NULL: none */
	double next_dial;	    /* INFINITY: this side does not dial */
	double give_up;		    /* INFINITY: no deadline */
	int failures;
	uint32_t attempt;		  /* number of attempts to resume it so far */
	uint64_t received;		  /* bytes of messages that had arrived when it broke */
	const struct handshake *selected; /* borrowed: accepted, but not yet complete */
};

struct route {
	const struct route_env *env;
	const struct net_peer *peer;
	int rank;
	bool remote;  /* on another host */
	bool selects; /* this is the higher rank */
	bool two_way; /* both ranks dial */
	struct connection connections[NET_STREAMS_MAX + 1];

	double started;
	double greeted;	      /* time of the peer's first hello; INFINITY: none yet */
	bool answered;	      /* its kernel has accepted a connection */
	bool reported;	      /* this rank has reported that its direct attempts failed */
	bool waiting;	      /* a handshake got ROUTE_WAIT */
	unsigned lost_mtu;    /* size of packets that did not arrive; 0: none */
	struct error problem; /* error of the last attempt */

	/* Set by the first connection. */
	bool dials, public, relayed;
	uint64_t secret; /* the peer's token */
	double round_trip_s;
};

double route_allowance(int world)
{
	return world > FEW_RANKS ? (world - FEW_RANKS) * per_rank_s : 0;
}

struct route *route_new(const struct route_env *env, int rank)
{
	const struct net_env *net = env->net;
	struct route *route = xcalloc(1, sizeof(*route));

	route->env = env;
	route->rank = rank;
	route->peer = &net->peers[rank];
	route->remote = strcmp(route->peer->host, net->peers[net->rank].host) != 0;
	route->selects = rank < net->rank;
	route->two_way = route->remote && net->relay_service && net->relay_service->report;
	route->started = clock_now();
	route->greeted = INFINITY;
	error_set(&route->problem, "no response");
	for (size_t i = 0; i < ARRAY_SIZE(route->connections); i++)
		route->connections[i].next_dial = route->connections[i].give_up = INFINITY;
	if (route->selects || route->two_way)
		route->connections[0].next_dial =
			route->started +
			(route->selects ? 0 : reverse_s + route_allowance(net->world) / 4);
	if (route->remote && route->peer->public_address)
		route->connections[PUBLIC].next_dial = route->connections[0].next_dial;
	return route;
}

static int route_streams(const struct route *route)
{
	return route->env->streams[route->rank];
}

bool route_is_open(const struct route *route)
{
	for (int number = 0; number < route_streams(route); number++)
		if (!route->connections[number].established)
			return false;
	return true;
}

/* Within a host, connections break only with a rank. */
bool route_is_resumable(const struct route *route)
{
	return route->remote && route->env->net->silence_s > 0;
}

/* True while the first connection is being tried without the relay. */
static bool is_searching(const struct route *route)
{
	return !route->connections[0].established && !route->relayed;
}

static double direct_time(const struct route *route)
{
	if (route->peer->was_relayed)
		return recheck_s;
	return direct_s + route_allowance(route->env->net->world);
}

/* Time at which direct attempts count as failed. Ranks start to connect at different times, so the
 * higher one waits for a sign that the lower one has tried as well. */
static double direct_deadline(const struct route *route)
{
	const struct net_relay *relay_service = route->env->net->relay_service;
	double own = route->started + direct_time(route);

	if (!is_searching(route) || route->connections[0].selected)
		return INFINITY;
	if (!route->selects)
		return route->two_way && !route->reported ? own : INFINITY;
	if (isfinite(route->greeted))
		return route->greeted + direct_time(route);
	if (route->two_way)
		return relay_service->reported[route->rank] ? own
							    : fmax(own, clock_now() + redial_max_s);
	return route->answered ? INFINITY : own;
}

double route_due(const struct route *route)
{
	double due = direct_deadline(route);

	if (route->waiting)
		due = fmin(due, route->greeted + prefer_s);
	for (size_t i = 0; i < ARRAY_SIZE(route->connections); i++) {
		const struct connection *c = &route->connections[i];

		due = fmin(due, fmin(c->give_up, c->dialling ? INFINITY : c->next_dial));
	}
	return due;
}

static _Atomic uint16_t *relay_port(const struct route *route, int number)
{
	return &route->env->net->relay_service->ports[route->rank * NET_STREAMS_MAX + number];
}

/* Makes this side dial a connection. A port of the relay serves only one attempt. */
static void schedule_dial(struct route *route, int number, double delay_s)
{
	const struct net_relay *relay_service = route->env->net->relay_service;

	route->connections[number].next_dial = clock_now() + delay_s;
	if (!route->relayed)
		return;
	*relay_port(route, number) = 0;
	relay_service->ask(relay_service->arg, route->rank, number, route->lost_mtu);
}

/* Ends the attempts of a connection. A handshake that the peer may have accepted continues until
 * its hello, so that the peer does not take it for a stranger's. */
static void stop_dialling(struct connection *c)
{
	if (c->dialling)
		c->dialling->deadline = clock_now() + (c->dialling->connected ? abandoned_s : 0);
	c->dialling = NULL;
	c->next_dial = c->give_up = INFINITY;
	c->failures = 0;
}

static struct hello hello_for(struct route *route, int index)
{
	struct connection *c = &route->connections[index];
	struct hello mine = route->env->mine;

	mine.stream = index == PUBLIC ? 0 : index;
	mine.public = index == PUBLIC || route->public;
	mine.relayed = route->relayed;
	mine.pair_streams = route->connections[0].established ? route_streams(route) : mine.streams;
	if (c->established) {
		mine.attempt = ++c->attempt;
		mine.received = c->received;
	}
	return mine;
}

static double retry_delay(struct connection *c)
{
	return fmin(redial_s * ++c->failures, redial_max_s);
}

/* Later attempts to resume get more time, as hosts may be busy. */
static double attempt_time(const struct route *route, const struct connection *c)
{
	if (!c->established)
		return INFINITY;
	if (route->relayed)
		return 2 * relay_retry_s;
	return attempt_s * (c->failures + 1) + 4 * route->round_trip_s;
}

static struct handshake *start_attempt(struct route *route, int index, double now)
{
	struct connection *c = &route->connections[index];
	const struct net_peer *peer = route->peer;
	uint16_t port = route->relayed ? *relay_port(route, index) : peer->port;
	double silence_s = route->env->net->silence_s;
	const char *address = route->relayed ? "127.0.0.1" : peer->address;
	struct hello mine;

	c->next_dial = now + redial_s;
	if (route->relayed && port == 0)
		return NULL;
	if (!c->established && !is_searching(route) && silence_s > 0)
		c->give_up = fmin(c->give_up, now + fmax(silence_s, 2 * relay_retry_s));
	mine = hello_for(route, index);
	if (mine.public && !route->relayed) {
		address = peer->public_address;
		port = peer->public_port;
	}
	c->dialling = handshake_dial(address, port, route->rank, route->env->setup, &mine,
				     &route->problem);
	if (!c->dialling) {
		c->next_dial = now + retry_delay(c);
		return NULL;
	}
	c->dialling->deadline = now + attempt_time(route, c);
	if (route->env->kernel_tls && mine.encrypt && route_is_resumable(route) && !route->relayed)
		tls_allow_kernel(c->dialling->stream.tls);
	return c->dialling;
}

struct handshake *route_dial(struct route *route)
{
	double now = clock_now();

	for (int i = 0; i <= PUBLIC; i++) {
		const struct connection *c = &route->connections[i];

		if (!c->dialling && now >= c->next_dial && start_attempt(route, i, now))
			return c->dialling;
	}
	return NULL;
}

static int describe_mtu(const struct route *route, struct error *err)
{
	const struct net_env *net = route->env->net;

	return error_set(err, "between '%s' and '%s', " SOCK_MTU_PROBLEM "; " SOCK_MTU_ADVICE,
			 net->peers[net->rank].host, route->peer->host, route->lost_mtu);
}

static int describe_unreachable(const struct route *route, struct error *err)
{
	const struct net_peer *peer = route->peer;
	SCOPED_FREE char *where =
		sock_describe(peer->address, peer->port, peer->public_address, peer->public_port);

	if (route->lost_mtu)
		return describe_mtu(route, err);
	return error_set(err, "cannot reach '%s' at %s%s: %s; %s" SOCK_CLOSED_ADVICE, peer->host,
			 where, route->relayed ? " (directly or over SSH)" : "",
			 route->problem.text,
			 route->two_way && !route->connections[0].established
				 ? "the reverse direction also fails; "
				 : "");
}

int route_timed_out(const struct route *route, struct error *err)
{
	const struct net_peer *peer = route->peer;
	double timeout_s = route->env->net->timeout_s + route_allowance(route->env->net->world);

	if (!route->selects)
		return error_set(err, "rank %d (%s) did not connect within %g s", route->rank,
				 peer->host, timeout_s);
	return error_set(err, "no connection to rank %d (%s) at %s, port %u, within %g s: %s",
			 route->rank, peer->host, peer->address, peer->port, timeout_s,
			 route->problem.text);
}

static void lose_peer(struct route *route, int number)
{
	struct error why;

	if (route->lost_mtu)
		describe_mtu(route, &why);
	engine_give_up(route->env->engine, route->rank, number, route->lost_mtu ? &why : NULL);
}

/* Ends the attempts to resume a connection once the time is up or the peer is lost. */
static void check_resuming(struct route *route, int number, double now)
{
	struct connection *c = &route->connections[number];

	if (now >= c->give_up)
		lose_peer(route, number);
	c->resuming = engine_is_suspended(route->env->engine, route->rank, number, &c->received);
	if (!c->resuming)
		stop_dialling(c);
}

int route_check(struct route *route, struct error *err)
{
	const struct net_relay *relay_service = route->env->net->relay_service;
	double now = clock_now();

	for (int number = 0; number < route_streams(route); number++)
		if (route->connections[number].resuming)
			check_resuming(route, number, now);
		else if (now >= route->connections[number].give_up)
			return describe_unreachable(route, err);
	route->waiting = route->waiting && is_searching(route);
	if (now < direct_deadline(route))
		return 0;
	if (!route->selects) {
		route->reported = true;
		relay_service->report(relay_service->arg, route->rank);
		return 0;
	}
	if (!route->env->may_relay)
		return describe_unreachable(route, err);
	log_info("rank %d: no direct connection to rank %d within %g s; trying a relay",
		 route->env->net->rank, route->rank, direct_time(route));
	stop_dialling(&route->connections[0]);
	stop_dialling(&route->connections[PUBLIC]);
	route->relayed = true;
	schedule_dial(route, 0, 0);
	route->lost_mtu = 0;
	return 0;
}

void route_observe(struct route *route, const struct handshake *h)
{
	route->answered = route->answered || h->connected;
	if (h->greeted)
		route->greeted = fmin(route->greeted, clock_now());
	if (!route->relayed && handshake_is_stalled(h))
		route->lost_mtu = tcp_path_mtu(h->stream.fd);
}

/* The hello of the side that dialled describes the connection. */
static const struct hello *dialler_hello(const struct handshake *h)
{
	return h->dials ? &h->mine : &h->theirs;
}

static int check_hello(const struct route *route, const struct handshake *h, struct error *err)
{
	const struct hello *hello = dialler_hello(h);
	bool known = route->connections[0].established;
	int streams = known ? route_streams(route) : 1;

	if (!h->dials && route->selects && !route->two_way)
		return error_set(err,
				 "unexpected connection from rank %d to rank %d (protocol error)",
				 route->rank, h->mine.rank);
	if (hello->stream >= streams)
		return error_set(err, "rank %d requested invalid stream %d (protocol error)",
				 route->rank, hello->stream);
	if (hello->pair_streams < 1 || hello->pair_streams > NET_STREAMS_MAX)
		return error_set(
			err, "rank %d requested an invalid number of streams: %d (protocol error)",
			route->rank, hello->pair_streams);
	if (known && h->theirs.secret != route->secret)
		return error_set(err, "rank %d is already connected", route->rank);
	return 0;
}

enum route_verdict route_judge(struct route *route, const struct handshake *h, struct error *err)
{
	const struct hello *hello = dialler_hello(h);
	struct connection *c;

	if (check_hello(route, h, err) < 0)
		return ROUTE_REFUSE;
	c = &route->connections[hello->stream];
	if (hello->attempt != c->attempt || (c->established && hello->attempt == 0))
		return ROUTE_SUPERSEDED;
	if (!route->selects || c->established)
		return ROUTE_ACCEPT;
	if (c->selected || hello->relayed != route->relayed)
		return ROUTE_SUPERSEDED;
	route->waiting =
		is_searching(route) && hello->public && clock_now() < route->greeted + prefer_s;
	if (route->waiting)
		return ROUTE_WAIT;
	c->selected = h;
	return ROUTE_ACCEPT;
}

/* True if the log should show which path was taken, as it is not the obvious one. */
static bool is_unusual(const struct route *route)
{
	const struct net_env *net = route->env->net;

	return route->relayed || (route->remote && (route->peer->public_address ||
						    net->peers[net->rank].public_address));
}

/* Adopts the path of the first connection, and opens the others on it. */
static void adopt_path(struct route *route, const struct handshake *h)
{
	const struct hello *hello = dialler_hello(h);

	route->dials = h->dials;
	route->public = hello->public;
	route->relayed = hello->relayed;
	route->secret = h->theirs.secret;
	route->round_trip_s = tcp_path_round_trip(h->stream.fd);
	route->env->streams[route->rank] = hello->pair_streams;
	stop_dialling(&route->connections[PUBLIC]);
	for (int number = 1; route->dials && number < hello->pair_streams; number++)
		schedule_dial(route, number, 0);
	if (tls_is_in_kernel(h->stream.tls))
		log_debug("rank %d sends to rank %d with kernel TLS", h->mine.rank, route->rank);
	if (is_unusual(route))
		log_info("rank %d %s rank %d at %s%s", h->mine.rank,
			 h->dials ? "connected to" : "accepted", route->rank, h->name,
			 route->relayed ? " (SSH relay)" : "");
}

void route_connected(struct route *route, struct handshake *h)
{
	int number = dialler_hello(h)->stream;
	struct connection *c = &route->connections[number];
	struct engine *engine = route->env->engine;

	route->lost_mtu = 0;
	if (!route->connections[0].established)
		adopt_path(route, h);
	h->stream.relayed = route->relayed;
	/* A connection that is silent for half of the time is replaced in the other half. */
	if (route_is_resumable(route))
		tcp_path_watch(h->stream.fd, route->env->net->silence_s / 2);
	if (c->established) {
		log_debug("rank %d: the connection to rank %d resumed", h->mine.rank, route->rank);
		engine_resume(engine, route->rank, number, &h->stream, h->theirs.received);
	} else {
		engine_add(engine, route->rank, number, &h->stream, route_is_resumable(route));
	}
	h->stream = (struct stream){ .fd = -1 };
	stop_dialling(c);
	c->established = true;
	c->resuming = false;
	c->selected = NULL;
}

int route_failed(struct route *route, const struct handshake *h, enum handshake_result result,
		 const struct error *why, struct error *err)
{
	const struct net_peer *peer = route->peer;
	struct connection *c = NULL;
	int index = 0;

	for (int i = 0; i <= PUBLIC; i++) {
		if (route->connections[i].selected == h)
			route->connections[i].selected = NULL;
		if (route->connections[i].dialling == h)
			c = &route->connections[index = i];
	}
	if (!c)
		return 0;
	c->dialling = NULL;
	c->next_dial = INFINITY;
	route->problem = *why;
	if (result != HANDSHAKE_REFUSED)
		schedule_dial(route, index, route->relayed ? relay_retry_s : retry_delay(c));
	else if (c->established)
		lose_peer(route, index);
	else if (!route->two_way || !is_searching(route)) /* else: same address at another site */
		return error_set(err, "rank %d (%s) at %s, port %u: %s", route->rank, peer->host,
				 peer->address, peer->port, why->text);
	return 0;
}

void route_resume(struct route *route)
{
	for (int number = 0; number < route_streams(route); number++) {
		struct connection *c = &route->connections[number];

		if (!c->established || c->resuming ||
		    !engine_is_suspended(route->env->engine, route->rank, number, &c->received))
			continue;
		c->resuming = true;
		c->give_up = clock_now() + route->env->net->silence_s / 2;
		if (route->dials)
			schedule_dial(route, number, 0);
	}
}

/* An older attempt may arrive late. */
int route_accept_resume(struct route *route, const struct hello *theirs, uint64_t *received)
{
	struct connection *c;

	if (route->dials || theirs->stream >= route_streams(route))
		return -1;
	c = &route->connections[theirs->stream];
	if (!c->established || theirs->secret != route->secret || theirs->attempt <= c->attempt)
		return -1;
	c->attempt = theirs->attempt;
	return engine_suspend(route->env->engine, route->rank, theirs->stream, received) ? 0 : -1;
}
