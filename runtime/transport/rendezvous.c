/* Connects a rank to its peers, and again when a connection broke. Every new socket is a handshake
 * with a deadline; when there are too many, the oldest accepted one is dropped, so that a flood of
 * strangers never blocks peers. */
#include "runtime/transport/rendezvous.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "runtime/transport/engine.h"
#include "runtime/transport/handshake.h"
#include "runtime/transport/transport.h"

enum { STRANGERS_MAX = 64, ACCEPTS_AT_ONCE = 16 };

static const double patience_s = 5;  /* time for an accepted connection to authenticate */
static const double reach_s = 8;     /* time for a first connection: a kernel makes four attempts */
static const double redial_s = 0.05; /* delay before a retry */
static const double resume_s = 0.25; /* the same while a connection is being resumed */
static const double attempt_s = 2;   /* time for the first attempt to resume; more for later ones */
static const double detour_s = 5;    /* delay before a further detour to resume a connection */
static const double breather_s = 0.1; /* pause of accepting when descriptors have run out */

/* A connection to be established. */
struct way {
	bool wanted, met, dialling;
	bool reached;		   /* a connection succeeded before */
	bool detoured;		   /* through a port of this host, once there is one */
	double dialled, next_dial; /* first and next attempt; 0: not yet */
	struct error problem;	   /* error of the last attempt */

	/* A connection that broke, after it was `met`. */
	bool resuming;
	int tries;	   /* since it broke, from 1 */
	double give_up;	   /* time at which the peer is lost */
	uint64_t secret;   /* of the rank that dialled */
	uint32_t attempt;  /* number of attempts to resume it, in the life of the connection */
	uint64_t received; /* bytes of messages that had arrived */
};

struct rendezvous {
	const struct net_env *env;
	const struct net_detours *detours; /* NULL: none */
	struct tls_setup *setup;
	struct engine *engine;
	int streams;	    /* maximum for a pair */
	int *pair_streams;  /* [world] */
	struct hello *mine; /* [streams] */
	int listener;	    /* -1 once no connections are expected */
	bool stays;	    /* there are connections that can be resumed */
	double deadline, deaf_until;
	struct way *ways; /* [world * streams] */
	size_t missing;

	struct handshake **handshakes; /* [handshakes_max], oldest first */
	size_t count, max, polled;
	size_t refused;
	struct error refusal; /* reason of the last refusal */
};

/* Within a host, connections break only with a rank. */
static bool is_resumable(const struct rendezvous *r, int rank)
{
	return r->env->silence_s > 0 &&
	       strcmp(r->env->peers[rank].host, r->env->peers[r->env->rank].host) != 0;
}

struct rendezvous *rendezvous_new(const struct net_env *env, const struct net_detours *detours,
				  struct tls_setup *setup, const struct hello *mine,
				  struct engine *engine, int *streams)
{
	struct rendezvous *r = xcalloc(1, sizeof(*r));

	r->engine = engine;
	r->env = env;
	r->detours = detours;
	r->setup = setup;
	r->streams = mine->streams ? mine->streams : NET_STREAMS_MAX;
	r->pair_streams = streams;
	r->mine = xcalloc((size_t)r->streams, sizeof(*r->mine));
	for (int i = 0; i < r->streams; i++) {
		r->mine[i] = *mine;
		r->mine[i].stream = i;
	}
	r->listener = env->listener;
	r->deadline = clock_now() + env->timeout_s;
	r->ways = xcalloc((size_t)(env->world * r->streams), sizeof(*r->ways));
	r->missing = (size_t)env->world - 1;
	r->max = (size_t)(env->world * r->streams) + STRANGERS_MAX;
	r->handshakes = xcalloc(r->max, sizeof(struct handshake *));
	for (int rank = 0; rank < env->world; rank++) {
		r->ways[rank * r->streams].wanted = true;
		r->stays = r->stays || is_resumable(r, rank);
	}
	return r;
}

/* Logs a single line for all refused connections. */
static void tell_refused(struct rendezvous *r)
{
	if (r->refused)
		log_warn("rank %d refused %zu connection%s from outside this run, the last one "
			 "from %s",
			 r->env->rank, r->refused, r->refused == 1 ? "" : "s", r->refusal.text);
	r->refused = 0;
}

void rendezvous_free(struct rendezvous *r)
{
	if (!r)
		return;
	file_close(&r->listener);
	for (size_t i = 0; i < r->count; i++)
		handshake_free(r->handshakes[i]);
	tell_refused(r);
	free(r->handshakes);
	free(r->ways);
	free(r->mine);
	free(r);
}

size_t rendezvous_poll_max(const struct rendezvous *r)
{
	return r->max + 1;
}

size_t rendezvous_missing(const struct rendezvous *r)
{
	return r->missing;
}

bool rendezvous_stays(const struct rendezvous *r)
{
	return r->stays;
}

static bool way_is_due(const struct way *way)
{
	return way->wanted && (!way->met || way->resuming) && !way->dialling;
}

static bool is_out_of_reach(const struct way *way, double now)
{
	return way->dialled > 0 && !way->reached && !way->detoured && now >= way->dialled + reach_s;
}

static void sooner(double *until, double at)
{
	if (at < *until)
		*until = at;
}

size_t rendezvous_poll(struct rendezvous *r, struct pollfd *polls, double *until)
{
	double now = clock_now();

	if (r->missing == 0 && !r->stays)
		return 0;
	polls[0] =
		(struct pollfd){ .fd = now < r->deaf_until ? -1 : r->listener, .events = POLLIN };
	if (r->missing)
		sooner(until, r->deadline);
	if (now < r->deaf_until)
		sooner(until, r->deaf_until);
	for (size_t i = 0; i < r->count; i++) {
		polls[i + 1] = (struct pollfd){ .fd = r->handshakes[i]->stream.fd,
						.events = r->handshakes[i]->events };
		sooner(until, r->handshakes[i]->deadline);
	}
	for (int i = 0; i < r->env->rank * r->streams; i++) {
		if (!r->ways[i].reached && !r->ways[i].detoured && r->ways[i].dialled > 0)
			sooner(until, r->ways[i].dialled + reach_s);
		if (way_is_due(&r->ways[i]))
			sooner(until, r->ways[i].next_dial);
	}
	for (int i = 0; i < r->env->world * r->streams; i++)
		if (r->ways[i].resuming)
			sooner(until, r->ways[i].give_up);
	r->polled = r->count;
	return r->count + 1;
}

static void drop(struct rendezvous *r, size_t i)
{
	handshake_free(r->handshakes[i]);
	r->count--;
	memmove(&r->handshakes[i], &r->handshakes[i + 1],
		(r->count - i) * sizeof(struct handshake *));
}

/* Refuses an accepted connection; `left`: it was closed by the peer, which does not replace an
 * earlier reason. */
static void rendezvous_refuse(struct rendezvous *r, size_t i, bool left, const struct error *why)
{
	struct error refusal;

	error_set(&refusal, "%s: %s", r->handshakes[i]->name, why->text);
	if (!left || r->refused == 0)
		r->refusal = refusal;
	r->refused += !left || r->missing; /* later, peers may break off an attempt */
	log_debug("rank %d refused a connection from %s", r->env->rank, refusal.text);
	drop(r, i);
}

/* A detour serves one connection: the next one needs a new port. */
static void rendezvous_ask_again(struct rendezvous *r, int rank, int number)
{
	r->detours->ports[rank * NET_STREAMS_MAX + number] = 0;
	r->detours->ask(r->detours->arg, rank, number);
}

/* Retries a failed attempt to resume a connection, unless the peer has given it up. */
static void resume_later(struct rendezvous *r, int rank, int number, bool refused)
{
	struct way *way = &r->ways[rank * r->streams + number];

	way->next_dial = clock_now() + (way->detoured ? detour_s : resume_s);
	if (refused)
		engine_give_up(r->engine, rank, number);
	else if (way->detoured)
		rendezvous_ask_again(r, rank, number);
}

/* Retries a failed connection to a peer, unless the peer is the wrong one. */
static int redial(struct rendezvous *r, size_t i, enum handshake_result result,
		  const struct error *why, struct error *err)
{
	int rank = r->handshakes[i]->expected, number = r->handshakes[i]->mine.stream;
	struct way *way = &r->ways[rank * r->streams + number];
	const struct net_peer *where = &r->env->peers[rank];

	way->dialling = false;
	way->next_dial = clock_now() + redial_s;
	way->problem = *why;
	drop(r, i);
	if (way->met)
		resume_later(r, rank, number, result == HANDSHAKE_REFUSED);
	if (way->met || result != HANDSHAKE_REFUSED)
		return 0;
	return error_set(err, "rank %d (%s) at %s, port %u: %s", rank, where->host, where->address,
			 where->port, why->text);
}

/* True if the rank that connected is expected to. */
static int admit(const struct rendezvous *r, const struct handshake *h, struct error *err)
{
	int rank = h->theirs.rank, number = h->theirs.stream;

	if (rank <= r->env->rank || rank >= r->env->world)
		return error_set(err, "rank %d should not dial rank %d", rank, r->env->rank);
	if (number >= h->theirs.pair_streams || h->theirs.pair_streams > r->streams)
		return error_set(err, "rank %d has no stream %d", rank, number);
	if (r->ways[rank * r->streams + number].attempt != h->theirs.attempt)
		return error_set(err, "rank %d has connected again", rank);
	if (r->ways[rank * r->streams + number].met && h->theirs.attempt == 0)
		return error_set(err, "rank %d is already connected", rank);
	return 0;
}

/* Answers a rank that resumes its connection: an implementation of handshake_resume. An older
 * attempt may arrive late. */
static int answer_resume(void *arg, const struct hello *theirs, uint64_t *received)
{
	struct rendezvous *r = arg;
	struct way *way;

	if (theirs->rank <= r->env->rank || theirs->rank >= r->env->world ||
	    theirs->stream >= r->streams)
		return -1;
	way = &r->ways[theirs->rank * r->streams + theirs->stream];
	if (!way->met || theirs->secret != way->secret || theirs->attempt <= way->attempt)
		return -1;
	way->attempt = theirs->attempt;
	return engine_suspend(r->engine, theirs->rank, theirs->stream, received) ? 0 : -1;
}

/* A connection that has no life for half of the silence is replaced in the other half. If only one
 * side has noticed that it broke, the probes of the other one show it. */
static void watch_closely(const struct rendezvous *r, int fd)
{
	const int probe_s = 2;

	sock_watch(fd, r->env->silence_s / 2);
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &probe_s, sizeof(probe_s));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &probe_s, sizeof(probe_s));
}

/* Opens the further connections of a pair in the way that the first one took. */
static void set_streams(struct rendezvous *r, int rank, int streams)
{
	struct way *ways = &r->ways[rank * r->streams];

	for (int number = r->pair_streams[rank]; number < streams; number++) {
		ways[number].wanted = true;
		ways[number].detoured = ways[0].detoured;
		r->pair_streams[rank]++;
		r->missing++;
		if (ways[0].detoured)
			rendezvous_ask_again(r, rank, number);
	}
}

static void welcome(struct rendezvous *r, size_t i)
{
	struct handshake *h = r->handshakes[i];
	int rank = h->theirs.rank, number = h->dials ? h->mine.stream : h->theirs.stream;
	struct way *way = &r->ways[rank * r->streams + number];
	bool resumes = is_resumable(r, rank);

	h->stream.relayed = h->dials ? h->mine.relayed : h->theirs.relayed;
	if (resumes)
		watch_closely(r, h->stream.fd);
	if (way->met) {
		log_debug("rank %d: the connection to rank %d goes on", r->env->rank, rank);
		engine_resume(r->engine, rank, number, &h->stream, h->theirs.received);
	} else {
		set_streams(r, rank, (h->dials ? &h->mine : &h->theirs)->pair_streams);
		engine_add(r->engine, rank, number, &h->stream, resumes);
		r->missing--;
	}
	way->met = true;
	way->secret = h->theirs.secret;
	way->dialling = way->resuming = false;
	stream_init(&h->stream, -1);
	drop(r, i);
}

static int step_one(struct rendezvous *r, size_t i, short events, struct error *err)
{
	struct handshake *h = r->handshakes[i];
	enum handshake_result result = HANDSHAKE_GOES_ON;
	struct error why;

	if (events)
		result = handshake_step(h, &why);
	if (h->dials && h->connected)
		r->ways[h->expected * r->streams + h->mine.stream].reached = true;
	if (result == HANDSHAKE_GOES_ON && clock_now() >= h->deadline) {
		if (h->dials)
			error_set(&why, "no answer");
		else
			error_set(&why, "no valid handshake within %gs", patience_s);
		result = HANDSHAKE_BROKEN;
	}
	if (result == HANDSHAKE_GOES_ON)
		return 0;
	if (result == HANDSHAKE_DONE && (h->dials || admit(r, h, &why) == 0))
		welcome(r, i);
	else if (h->dials)
		return redial(r, i, result, &why, err);
	else
		rendezvous_refuse(r, i, result == HANDSHAKE_BROKEN, &why);
	return 0;
}

static void rendezvous_add(struct rendezvous *r, struct handshake *handshake, double deadline)
{
	handshake->deadline = deadline;
	if (r->env->silence_s > 0)
		sock_watch(handshake->stream.fd, r->env->silence_s);
	r->handshakes[r->count++] = handshake;
}

/* Drops the oldest accepted connection without proof of the key, or else the oldest accepted one;
 * false if there is none. */
static bool rendezvous_make_room(struct rendezvous *r)
{
	const struct error why = { "dropped, as there were too many connections" };
	size_t oldest = r->count;

	for (size_t i = r->count; i-- > 0;)
		if (!r->handshakes[i]->dials && (oldest == r->count || !r->handshakes[i]->secure ||
						 r->handshakes[oldest]->secure))
			oldest = i;
	if (oldest == r->count)
		return false;
	rendezvous_refuse(r, oldest, true, &why);
	return true;
}

static void accept_some(struct rendezvous *r)
{
	for (int n = 0; n < ACCEPTS_AT_ONCE; n++) {
		int fd = sock_accept(r->listener);
		struct handshake *h;
		struct error err;

		if (fd < 0 && (errno == EMFILE || errno == ENFILE) && !rendezvous_make_room(r))
			r->deaf_until = clock_now() + breather_s;
		if (fd < 0)
			return;
		if (r->count == r->max)
			rendezvous_make_room(r);
		h = handshake_accept(fd, r->setup, r->mine, &err);
		if (!h) {
			log_debug("rank %d: %s", r->env->rank, err.text);
			continue;
		}
		h->resume = answer_resume;
		h->arg = r;
		rendezvous_add(r, h, clock_now() + patience_s);
	}
}

/* Starts a handshake; in later attempts to resume, with more time, as hosts may be busy. */
static struct handshake *rendezvous_dial(struct rendezvous *r, int rank, int number,
					 const struct net_peer *where)
{
	struct way *way = &r->ways[rank * r->streams + number];
	struct hello mine = r->mine[number];
	struct handshake *h;

	mine.relayed = way->detoured;
	mine.pair_streams = number || way->met ? r->pair_streams[rank] : mine.streams;
	if (way->met) {
		mine.attempt = ++way->attempt;
		mine.received = way->received;
	}
	h = handshake_dial(where->address, where->port, rank, r->setup, &mine, &way->problem);
	if (h && way->met)
		rendezvous_add(r, h, clock_now() + attempt_s * way->tries++);
	else if (h)
		rendezvous_add(r, h, r->deadline);
	return h;
}

static void dial_due(struct rendezvous *r)
{
	double now = clock_now();

	for (int i = 0; i < r->env->rank * r->streams; i++) {
		int rank = i / r->streams, number = i % r->streams;
		const struct net_peer *where = &r->env->peers[rank];
		struct net_peer detour = { .address = "127.0.0.1" };
		struct way *way = &r->ways[i];

		if (!way_is_due(way) || now < way->next_dial)
			continue;
		if (way->detoured) {
			detour.port = r->detours->ports[rank * NET_STREAMS_MAX + number];
			way->next_dial = now + redial_s;
			where = &detour;
			if (detour.port == 0)
				continue;
		}
		if (r->count == r->max)
			rendezvous_make_room(r);
		if (way->dialled == 0)
			way->dialled = now;
		way->next_dial = now + (way->met ? resume_s : redial_s);
		way->dialling = rendezvous_dial(r, rank, number, where);
	}
}

void rendezvous_resume(struct rendezvous *r)
{
	for (int i = 0; i < r->env->world * r->streams; i++) {
		int rank = i / r->streams, number = i % r->streams;
		struct way *way = &r->ways[i];

		if (!way->met || way->resuming ||
		    !engine_is_suspended(r->engine, rank, number, &way->received))
			continue;
		way->resuming = true;
		way->tries = 1;
		way->next_dial = clock_now();
		way->give_up = way->next_dial + r->env->silence_s / 2;
		if (way->detoured)
			rendezvous_ask_again(r, rank, number);
	}
}

/* Ends attempts whose time is up, or whose peer was lost meanwhile. */
static void check_resuming(struct rendezvous *r)
{
	double now = clock_now();

	for (int i = 0; i < r->env->world * r->streams; i++) {
		int rank = i / r->streams, number = i % r->streams;
		struct way *way = &r->ways[i];

		if (way->resuming && now >= way->give_up)
			engine_give_up(r->engine, rank, number);
		if (way->resuming)
			way->resuming =
				engine_is_suspended(r->engine, rank, number, &way->received);
	}
}

static void take_detour(struct rendezvous *r, int i)
{
	int rank = i / r->streams, number = i % r->streams;
	struct way *way = &r->ways[i];

	for (size_t k = r->count; k-- > 0;)
		if (r->handshakes[k]->dials && r->handshakes[k]->expected == rank &&
		    r->handshakes[k]->mine.stream == number)
			drop(r, k);
	way->dialling = false;
	way->detoured = true;
	r->detours->ask(r->detours->arg, rank, number);
}

/* All ranks listen before any connects, and the kernel answers for a busy rank: without an answer,
 * retries are useless. */
static int check_reach(struct rendezvous *r, struct error *err)
{
	double now = clock_now();
	int i = 0;

	for (; i < r->env->rank * r->streams; i++) {
		if (!is_out_of_reach(&r->ways[i], now))
			continue;
		if (!r->detours)
			break;
		take_detour(r, i);
	}
	if (i == r->env->rank * r->streams)
		return 0;
	return error_set(err, "cannot reach '%s' at %s, port %u: %s; " SOCK_CLOSED_ADVICE,
			 r->env->peers[i / r->streams].host, r->env->peers[i / r->streams].address,
			 r->env->peers[i / r->streams].port,
			 r->ways[i].problem.text[0] ? r->ways[i].problem.text : "no answer");
}

/* Reports a missing peer at the deadline. */
static int too_late(const struct rendezvous *r, struct error *err)
{
	const struct net_peer *where;
	int i = 0, rank;

	while (i / r->streams == r->env->rank || r->ways[i].met || !r->ways[i].wanted)
		i++;
	rank = i / r->streams;
	where = &r->env->peers[rank];
	if (rank < r->env->rank)
		return error_set(
			err, "no connection to rank %d (%s) at %s, port %u, within %gs: %s", rank,
			where->host, where->address, where->port, r->env->timeout_s,
			r->ways[i].problem.text[0] ? r->ways[i].problem.text : "no answer");
	return error_set(err, "rank %d (%s) did not connect within %gs%s%s", rank, where->host,
			 r->env->timeout_s, r->refused ? "; the last refused connection: " : "",
			 r->refusal.text);
}

int rendezvous_step(struct rendezvous *r, const struct pollfd *polls, struct error *err)
{
	static const struct error late = { "did not authenticate before all ranks were connected" };

	if (r->missing == 0 && !r->stays)
		return 0;
	for (size_t i = r->polled; i-- > 0;)
		if (step_one(r, i, polls[i + 1].revents, err) < 0)
			return -1;
	check_resuming(r);
	if (polls[0].revents)
		accept_some(r);
	dial_due(r);
	if (check_reach(r, err) < 0)
		return -1;
	if (r->missing)
		return clock_now() < r->deadline ? 0 : too_late(r, err);
	if (r->stays)
		return 0;
	file_close(&r->listener); /* no further connections are expected */
	for (size_t i = r->count; i-- > 0;)
		if (r->handshakes[i]->dials)
			drop(r, i);
		else
			rendezvous_refuse(r, i, false, &late);
	tell_refused(r);
	return 0;
}
