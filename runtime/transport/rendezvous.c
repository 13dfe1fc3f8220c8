/* Drives the handshakes of a rank with all its peers. Every accepted socket is a handshake with a
 * deadline; when there are too many, the oldest is dropped, so that a flood of strangers never
 * blocks peers. */
#include "runtime/transport/rendezvous.h"

#include <errno.h>
#include <math.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/system/clock.h"
#include "lib/system/file.h"
#include "lib/system/log.h"
#include "runtime/transport/engine.h"
#include "runtime/transport/route.h"
#include "runtime/transport/tls.h"
#include "runtime/transport/transport.h"
#include "runtime/transport/wakeup.h"

enum {
	STRANGERS_MAX = 64,
	ACCEPTS_AT_ONCE = 16,
	PEER_HANDSHAKES = NET_STREAMS_MAX + 4, /* with two addresses in two directions */
};

static const double patience_s = 5;   /* time for an accepted connection to authenticate */
static const double greeting_s = 15;  /* and then for the rest of its handshake */
static const double breather_s = 0.1; /* pause of accepting when descriptors have run out */
static const double trim_s = 5;	      /* interval at which idle connections return memory */

struct rendezvous {
	struct route_env shared;
	const struct net_env *env;
	struct route **routes; /* [world]; NULL for this rank */
	int listener;	       /* -1 once no connections are expected */
	bool stays;	       /* there are connections that can be resumed */
	double deadline, deaf_until;
	size_t missing; /* routes that are not open */

	struct handshake **handshakes; /* [max], oldest first */
	size_t count, max;
	struct pollfd *polls; /* [max + 2]: wake_fd, the listener, and the handshakes */
	size_t refused;
	struct error refusal; /* reason of the last refusal */

	int wake_fd; /* an eventfd: a connection broke, or the thread has to end */
	pthread_t thread;
	atomic_bool running;
};

struct rendezvous *rendezvous_new(const struct route_env *shared)
{
	struct rendezvous *r = xcalloc(1, sizeof(*r));
	const struct net_env *env = shared->net;

	r->shared = *shared;
	r->env = env;
	r->listener = env->listener;
	r->deadline = clock_now() + env->timeout_s + route_allowance(env->world);
	r->missing = (size_t)env->world - 1;
	r->max = r->missing * PEER_HANDSHAKES + STRANGERS_MAX;
	r->handshakes = xcalloc(r->max, sizeof(struct handshake *));
	r->polls = xcalloc(r->max + 2, sizeof(*r->polls));
	r->wake_fd = -1;
	r->routes = xcalloc((size_t)env->world, sizeof(struct route *));
	for (int rank = 0; rank < env->world; rank++) {
		if (rank == env->rank)
			continue;
		r->routes[rank] = route_new(&r->shared, rank);
		r->stays = r->stays || route_is_resumable(r->routes[rank]);
	}
	return r;
}

/* Logs a single line for all refused connections. */
static void log_refused(struct rendezvous *r)
{
	if (r->refused)
		log_warn("rank %d refused %zu connection%s from outside this run, most recently "
			 "from %s",
			 r->env->rank, r->refused, r->refused == 1 ? "" : "s", r->refusal.text);
	r->refused = 0;
}

void rendezvous_free(struct rendezvous *r)
{
	if (!r)
		return;
	if (atomic_exchange(&r->running, false)) {
		wakeup_fd_signal(r->wake_fd);
		pthread_join(r->thread, NULL);
	}
	file_close(&r->wake_fd);
	file_close(&r->listener);
	for (size_t i = 0; i < r->count; i++)
		handshake_free(r->handshakes[i]);
	log_refused(r);
	for (int rank = 0; rank < r->env->world; rank++)
		free(r->routes[rank]);
	free(r->routes);
	free(r->handshakes);
	free(r->polls);
	free(r);
}

/* Fills `polls`, and lowers *until to the time at which rendezvous_step is due without events. */
static void prepare_polls(struct rendezvous *r, struct pollfd *polls, double *until)
{
	double now = clock_now();

	polls[0] =
		(struct pollfd){ .fd = now < r->deaf_until ? -1 : r->listener, .events = POLLIN };
	if (r->missing)
		*until = fmin(*until, r->deadline);
	if (now < r->deaf_until)
		*until = fmin(*until, r->deaf_until);
	for (size_t i = 0; i < r->count; i++) {
		const struct handshake *h = r->handshakes[i];

		polls[i + 1] =
			(struct pollfd){ .fd = h->ready ? -1 : h->stream.fd, .events = h->events };
		*until = fmin(*until, h->deadline);
	}
	for (int rank = 0; rank < r->env->world; rank++)
		if (r->routes[rank])
			*until = fmin(*until, route_due(r->routes[rank]));
}

/* NULL: the other end is not, or not yet, known to be a peer. */
static struct route *route_of(const struct rendezvous *r, const struct handshake *h)
{
	if (h->dials)
		return r->routes[h->expected];
	return h->greeted && h->theirs.rank < r->env->world ? r->routes[h->theirs.rank] : NULL;
}

static void drop(struct rendezvous *r, size_t i)
{
	handshake_free(r->handshakes[i]);
	r->count--;
	memmove(&r->handshakes[i], &r->handshakes[i + 1],
		(r->count - i) * sizeof(struct handshake *));
}

/* Drops a failed handshake, and counts it if it was a stranger's. One that merely broke does not
 * replace an earlier reason. Returns as route_failed. */
static int rendezvous_fail(struct rendezvous *r, size_t i, enum handshake_result result,
			   const struct error *why, struct error *err)
{
	const struct handshake *h = r->handshakes[i];
	struct route *route = route_of(r, h);
	bool broken = result == HANDSHAKE_BROKEN;
	int status = route ? route_failed(route, h, result, why, err) : 0;

	if (!h->dials && !(broken && h->secure)) {
		if (!broken || r->refused == 0)
			error_set(&r->refusal, "%s: %s", h->name, why->text);
		r->refused += !broken || r->missing; /* later, peers may break off an attempt */
		log_debug("rank %d refused a connection from %s: %s", r->env->rank, h->name,
			  why->text);
	}
	drop(r, i);
	return status;
}

/* An implementation of handshake_resume. */
static int accept_resume(void *arg, const struct hello *theirs, uint64_t *received)
{
	struct rendezvous *r = arg;

	if (theirs->rank >= r->env->world || !r->routes[theirs->rank])
		return -1;
	return route_accept_resume(r->routes[theirs->rank], theirs, received);
}

/* Lets the route decide on a handshake that waits to be acknowledged. */
static enum handshake_result rendezvous_judge(struct route *route, struct handshake *h,
					      struct error *why)
{
	error_set(why, "unexpected connection from rank %d", h->theirs.rank);
	switch (route ? route_judge(route, h, why) : ROUTE_REFUSE) {
	case ROUTE_ACCEPT: h->gated = h->ready = false; return handshake_step(h, why);
	case ROUTE_WAIT: return HANDSHAKE_PENDING;
	case ROUTE_SUPERSEDED: error_set(why, "superseded"); return HANDSHAKE_BROKEN;
	default: return HANDSHAKE_REFUSED;
	}
}

static enum handshake_result rendezvous_advance(struct rendezvous *r, struct handshake *h,
						short events, struct error *why)
{
	enum handshake_result result = HANDSHAKE_PENDING;
	struct route *route = route_of(r, h);
	bool was_secure = h->secure;

	if (route)
		route_observe(route, h);
	if (events)
		result = handshake_step(h, why);
	route = route_of(r, h);
	if (route && events)
		route_observe(route, h);
	if (!h->dials && h->secure && !was_secure)
		h->deadline = clock_now() + greeting_s + route_allowance(r->env->world);
	if (result == HANDSHAKE_PENDING && h->ready)
		result = rendezvous_judge(route, h, why);
	if (result != HANDSHAKE_PENDING || clock_now() < h->deadline)
		return result;
	if (h->dials)
		error_set(why, "no response");
	else
		error_set(why, "no valid handshake within %g s",
			  patience_s + route_allowance(r->env->world));
	return HANDSHAKE_BROKEN;
}

static int step_one(struct rendezvous *r, size_t i, short events, struct error *err)
{
	struct handshake *h = r->handshakes[i];
	struct error why;
	enum handshake_result result = rendezvous_advance(r, h, events, &why);
	struct route *route = route_of(r, h);
	bool was_open;

	if (result == HANDSHAKE_PENDING)
		return 0;
	if (result != HANDSHAKE_DONE)
		return rendezvous_fail(r, i, result, &why, err);
	was_open = route_is_open(route);
	route_connected(route, h);
	r->missing -= !was_open && route_is_open(route);
	drop(r, i);
	return 0;
}

/* Drops the oldest accepted connection without proof of the key, or else the oldest accepted one;
 * false if there is none. */
static bool rendezvous_make_room(struct rendezvous *r)
{
	struct error why = { "dropped because too many connections were pending" }, ignored;
	size_t oldest = r->count;

	for (size_t i = r->count; i-- > 0;)
		if (!r->handshakes[i]->dials && (oldest == r->count || !r->handshakes[i]->secure ||
						 r->handshakes[oldest]->secure))
			oldest = i;
	if (oldest == r->count)
		return false;
	rendezvous_fail(r, oldest, HANDSHAKE_BROKEN, &why, &ignored);
	return true;
}

static bool rendezvous_has_room(struct rendezvous *r)
{
	return r->count < r->max || rendezvous_make_room(r);
}

static void rendezvous_add(struct rendezvous *r, struct handshake *h)
{
	h->gated = true;
	if (r->env->silence_s > 0)
		sock_watch(h->stream.fd, r->env->silence_s);
	r->handshakes[r->count++] = h;
}

static void accept_some(struct rendezvous *r)
{
	for (int n = 0; n < ACCEPTS_AT_ONCE; n++) {
		int fd = sock_accept(r->listener);
		struct handshake *h;
		struct error err;

		if (fd < 0 && (errno == EMFILE || errno == ENFILE) && !rendezvous_make_room(r))
			r->deaf_until = clock_now() + breather_s;
		if (fd < 0 || !rendezvous_has_room(r)) {
			file_close(&fd);
			return;
		}
		h = handshake_accept(fd, r->shared.setup, &r->shared.mine, &err);
		if (!h) {
			log_debug("rank %d: %s", r->env->rank, err.text);
			continue;
		}
		h->resume = accept_resume;
		h->arg = r;
		h->deadline = clock_now() + patience_s + route_allowance(r->env->world);
		rendezvous_add(r, h);
	}
}

static int step_route(struct rendezvous *r, struct route *route, struct error *err)
{
	struct handshake *h;

	if (route_check(route, err) < 0)
		return -1;
	while (route_due(route) <= clock_now() && rendezvous_has_room(r) && (h = route_dial(route)))
		rendezvous_add(r, h);
	return 0;
}

/* Reports a missing peer at the deadline. */
static int too_late(const struct rendezvous *r, struct error *err)
{
	struct error why;
	int rank = 0;

	while (!r->routes[rank] || route_is_open(r->routes[rank]))
		rank++;
	route_timed_out(r->routes[rank], &why);
	return error_set(err, "%s%s%s", why.text, r->refused ? "; last refused connection: " : "",
			 r->refusal.text);
}

static int rendezvous_step(struct rendezvous *r, const struct pollfd *polls, struct error *err)
{
	static const struct error late = {
		"the peer had not authenticated by the time all ranks were connected"
	};

	for (size_t i = r->count; i-- > 0;)
		if (step_one(r, i, polls[i + 1].revents, err) < 0)
			return -1;
	if (polls[0].revents)
		accept_some(r);
	for (int rank = 0; rank < r->env->world; rank++)
		if (r->routes[rank] && step_route(r, r->routes[rank], err) < 0)
			return -1;
	if (r->missing)
		return clock_now() < r->deadline ? 0 : too_late(r, err);
	if (r->stays)
		return 0;
	file_close(&r->listener); /* no further connections are expected */
	for (size_t i = r->count; i-- > 0;)
		rendezvous_fail(r, i,
				r->handshakes[i]->secure || r->handshakes[i]->dials
					? HANDSHAKE_BROKEN
					: HANDSHAKE_REFUSED,
				&late, err);
	log_refused(r);
	return 0;
}

/* Waits for events, until `until` at most, and processes them. */
static int rendezvous_turn(struct rendezvous *r, double until, struct error *err)
{
	r->polls[0] = (struct pollfd){ .fd = r->wake_fd, .events = POLLIN };
	prepare_polls(r, r->polls + 1, &until);
	if (poll(r->polls, r->count + 2, clock_poll_ms(until)) < 0)
		return 0;
	if (r->polls[0].revents) {
		wakeup_fd_clear(r->wake_fd);
		for (int rank = 0; rank < r->env->world; rank++)
			if (r->routes[rank])
				route_resume(r->routes[rank]);
	}
	return rendezvous_step(r, r->polls + 1, err);
}

static void *resume_connections(void *arg)
{
	struct rendezvous *r = arg;
	sigset_t all;

	sigfillset(&all); /* signals are handled by the main thread */
	pthread_sigmask(SIG_SETMASK, &all, NULL);
	while (r->running && rendezvous_turn(r, clock_now() + trim_s, IGNORE_ERROR) == 0)
		engine_trim(r->shared.engine);
	return NULL;
}

int rendezvous_connect(struct rendezvous *r, struct error *err)
{
	int status;

	if (wakeup_fd_open(&r->wake_fd, err) < 0)
		return -1;
	engine_on_break(r->shared.engine, r->wake_fd);
	while (r->missing)
		if (rendezvous_turn(r, INFINITY, err) < 0)
			return -1;
	if (!r->stays) {
		tls_setup_forget(r->shared.setup);
		return 0;
	}
	r->running = true;
	status = pthread_create(&r->thread, NULL, resume_connections, r);
	if (status == 0)
		return 0;
	r->running = false;
	return error_set(err, "cannot start the connection thread: %s", strerror(status));
}
