/*
 * Connection policy for one peer: which side dials, at which address, and for how long.
 *
 * Both ranks dial all of each other's addresses, the lower rank after a short delay. The higher
 * rank selects one handshake, or requests a relay once both sides have tried for long enough.
 * Additional and resumed connections use the direction and address of the first connection.
 */
#ifndef DSTRAIN_RUNTIME_ROUTE_H
#define DSTRAIN_RUNTIME_ROUTE_H

#include <stdbool.h>
#include <stdint.h>

#include "runtime/transport/handshake.h"

struct engine;
struct error;
struct net_env;
struct route;

/* Common to the routes of a rank. All pointers are borrowed. */
struct route_env {
	const struct net_env *net;
	bool may_relay, kernel_tls;
	struct tls_setup *setup;
	struct hello mine;
	struct engine *engine; /* takes the connections */
	int *streams;	       /* [world], initially 1: number of connections to each rank */
};

enum route_verdict {
	ROUTE_ACCEPT,
	ROUTE_WAIT,	  /* a preferred address may still succeed; ask again at route_due */
	ROUTE_SUPERSEDED, /* another handshake with the peer was selected */
	ROUTE_REFUSE,
};

/* Seconds that are added to the time limits of connecting in a run of `world` ranks. */
double route_allowance(int world);

struct route *route_new(const struct route_env *env, int rank); /* borrows env; free() it */
bool route_is_open(const struct route *route);	    /* all connections were established */
bool route_is_resumable(const struct route *route); /* false within a host */

/* Returns the time at which route_dial and route_check are due even without an event. */
double route_due(const struct route *route);
/* Starts the next attempt that is due; NULL: none. The caller owns the handshake, and calls
 * route_connected or route_failed before it frees it. */
struct handshake *route_dial(struct route *route);
/* Enforces the deadlines. -1: the peer cannot be reached. */
int route_check(struct route *route, struct error *err);
/* Sets the error for a connection that is still missing after net_env.timeout_s; returns -1. */
int route_timed_out(const struct route *route, struct error *err);

/* Records the state of a handshake with the peer; call it before and after each step. */
void route_observe(struct route *route, const struct handshake *handshake);
/* Decides on a handshake that is `ready`. Fills `err` for ROUTE_REFUSE. */
enum route_verdict route_judge(struct route *route, const struct handshake *handshake,
			       struct error *err);
/* Moves the stream of a completed handshake to the engine. */
void route_connected(struct route *route, struct handshake *handshake);
/* Schedules a retry. -1: the wrong peer responded, and there is no other address to try. */
int route_failed(struct route *route, const struct handshake *handshake,
		 enum handshake_result result, const struct error *why, struct error *err);

/* Begins to resume the connections that the engine has suspended. */
void route_resume(struct route *route);
/* Accepts a peer's request to resume; see handshake_resume. */
int route_accept_resume(struct route *route, const struct hello *theirs, uint64_t *received);

#endif
