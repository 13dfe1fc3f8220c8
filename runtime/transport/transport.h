/*
 * Point-to-point messages between ranks: `net`, the thin layer over a transport (transport_ops.h)
 * that the rest of the runtime uses. `net` counts bytes, checks the contract, emulates links if
 * configured, and injects faults for tests.
 *
 * A receive is posted with a peer and a tag. Messages from one peer with equal tags arrive in
 * posting order. A message that arrives before its receive is copied and kept; post early to avoid
 * the copy. Tags of NET_TAG_UNSOLICITED and above never match a receive, and go to the handler set
 * by net_serve.
 */
#ifndef DSTRAIN_RUNTIME_TRANSPORT_H
#define DSTRAIN_RUNTIME_TRANSPORT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/transport/transport_ops.h"

struct emulator;
struct net;

extern const struct registry transports;

/*
 * Traffic since net_open. Payload is the contents of posted messages and shared memory, for which
 * sent and received totals match across ranks, plus net_push, which counts only as sent. Control is
 * other unsolicited messages and connection setup. Header is all other bytes on the wire.
 */
struct net_bytes {
	uint64_t payload_sent, payload_received, header_sent, control_sent;
};

struct net *net_open(const struct part *transport, const struct net_env *env, struct error *err);
/*
 * Returns a net of ranks[count] of `parent`, this rank among them, numbered from 0. It uses the
 * parent's connections and tags, shares no memory, and must be closed first. Statistics other than
 * net_payload_sent, and the functions for scripts and tests, require the parent. Borrows `ranks`.
 */
struct net *net_subset(struct net *parent, const int *ranks, int count);
int net_rank(const struct net *net);
int net_world(const struct net *net);
const char *net_host(const struct net *net, int rank);
int net_streams(const struct net *net, int peer); /* 1 .. NET_STREAMS_MAX, equal on both sides */
double net_timeout(const struct net *net);	  /* maximum seconds of a wait */
/* True if the peer's host was known to need the relay when the ranks started; equal on both sides.
 */
bool net_is_relayed(const struct net *net, int peer);
/* Returns the bytes in flight to a peer that justify using one more connection. */
size_t net_stream_bytes(const struct net *net);
/* Limits the bytes that each connection may have in flight towards this rank. */
void net_limit_incoming(struct net *net, size_t bytes);

/* Initialises `request`; a zero-length message is allowed (bytes may then be NULL). */
void net_post_send(struct net *net, int peer, uint64_t tag, const void *bytes, size_t length,
		   struct net_request *request);
/* The message must have exactly `length` bytes, or the wait fails. */
void net_post_recv(struct net *net, int peer, uint64_t tag, void *bytes, size_t length,
		   struct net_request *request);
/* Accepts a message of up to `most` bytes; net_received returns its length after the wait. */
void net_post_recv_up_to(struct net *net, int peer, uint64_t tag, void *bytes, size_t most,
			 struct net_request *request);
size_t net_received(const struct net_request *request);
/* After the wait for a receive: the time (clock_now) at which its last byte arrived. */
double net_arrival(const struct net_request *request);
/* Blocks, within net_env.timeout_s. */
int net_wait(struct net *net, struct net_request *request, struct error *err);
/* Waits for all, even after an error (abort makes that quick); returns the first error. */
int net_wait_all(struct net *net, struct net_request *requests, size_t count, struct error *err);

/* Sends an unsolicited control message. Copies the bytes and returns without waiting. */
int net_notify(struct net *net, int peer, uint64_t tag, const void *bytes, size_t length,
	       struct error *err);
/* Like net_notify, but counted as payload, for weights and gradients. */
int net_push(struct net *net, int peer, uint64_t tag, const void *bytes, size_t length,
	     struct error *err);
/* Sets the handler for unsolicited messages, before the first can arrive; NULL drops them. The
 * previous handler never runs after this returns. Must not be called from a handler. */
void net_serve(struct net *net, net_handler *handler, void *arg);
/* Like net_serve, for tags with NET_TAG_SCRIPT. Messages are kept while there is no handler, and
 * this call passes them to the new one. */
void net_serve_script(struct net *net, net_handler *handler, void *arg);

/*
 * Returns the shared memory for collectives, or NULL if this rank has none. Call net_shared_use
 * before each use; it counts the payload (once per reading rank, as for messages) and applies
 * injected faults. A thread that waits on the memory must periodically call net_check for the ranks
 * that it awaits.
 */
const struct net_shared *net_shared(const struct net *net);
int net_shared_use(struct net *net, size_t sent, size_t received, struct error *err);
int net_check(struct net *net, int peer, struct error *err);
int net_check_all(struct net *net, struct error *err); /* net_check for every peer */

/* Starts to send timestamps, from which peers on other hosts measure queueing delays. */
void net_watch_queues(struct net *net);
/* Longest queueing delay of a message to this rank since the last call; sets *peer to its sender.
 */
double net_queue_delay(struct net *net, int *peer);

void net_abort(struct net *net, const char *why); /* `why` is copied; the first call wins */
/*
 * Loss of peers without an abort, for a script's process group. After net_tolerate, which must
 * precede all traffic, the net shares no memory, and net_revoke fails only the receives without
 * NET_TAG_SCRIPT, until net_renew. Otherwise, net_revoke is net_abort.
 */
void net_tolerate(struct net *net);
bool net_is_tolerant(const struct net *net);
void net_revoke(struct net *net, const char *why);
/* Revokes a tolerant net, and fails all requests that involve a peer whose loss is confirmed. */
void net_drop(struct net *net, int peer);
bool net_is_dropped(const struct net *net, int peer); /* -1: any peer since net_renew */
/* After a failure, gives the confirmation some seconds to arrive. Returns net_is_dropped. */
bool net_await_drop(struct net *net, int peer);
/* Starts a new generation of tags, which no earlier message matches. All remaining ranks call it,
 * once their revoked requests have ended. The net stays revoked if it has dropped more than `lost`
 * peers. */
int net_renew(struct net *net, int lost, struct error *err);

struct net_bytes net_bytes(const struct net *net);
uint64_t net_payload_sent(const struct net *net); /* as in net_bytes, but cheap */
void net_close(struct net *net);		  /* may be NULL */

/* A hub for `world` ranks as threads of this process; for transports with `threads`. */
void *net_hub_new(int world);
void net_hub_free(void *hub); /* after every net on it was closed */
/* Called before any net on it is opened: emulates links between the ranks, which then share no
 * memory. Borrowed until net_hub_free. */
void net_hub_emulate(void *hub, struct emulator *emulator);
struct emulator *net_hub_emulator(const void *hub); /* NULL: none */

/* Fault injection for tests: delays each message by delay_s; the message number `fail_after` (from
 * 1) and all later ones fail. 0: never. */
struct net_fault {
	double delay_s;
	uint64_t fail_after;
};
void net_inject(struct net *net, struct net_fault fault);

#endif
