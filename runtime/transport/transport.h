/*
 * Point-to-point messages between ranks: the transport interface, and `net`, the thin layer over it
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

#include "lib/config/registry.h"

struct emulator;
struct error;
struct net;
struct stripes;

#define NET_TAG_UNSOLICITED (UINT64_C(1) << 63)
/* Marks the tags of a script's process group, which no other user of the net may set. */
#define NET_TAG_SCRIPT (UINT64_C(1) << 54)

/*
 * A transport may have several connections to a peer, because some networks limit the rate per
 * connection. NET_TAG_STREAM selects a connection, modulo net_streams; other tags use connection 0.
 * The connection index is part of the tag, so sender and receiver must agree on it. Long messages
 * are striped over all connections regardless of their tag. Tag bits 60 to 62 are reserved.
 */
enum { NET_STREAMS_MAX = 16, NET_STREAM_BYTES = 64 << 10 /* default of net_stream_bytes */ };
#define NET_TAG_STREAM(tag, stream) ((tag) | (uint64_t)(stream) << 56)
#define NET_STREAM(tag)		    ((int)((tag) >> 56 & (NET_STREAMS_MAX - 1)))

#define NET_LENGTH_MAX (UINT64_C(1) << 34) /* maximum bytes of one message */

enum { NET_KEY_BYTES = 32 };

/* Address of a rank for its peers. */
struct net_peer {
	const char *host;	    /* name for messages: "node3" */
	const char *address;	    /* listening IP address; "" if the transport has none */
	const char *public_address; /* address that NAT may forward to `address`; NULL: none */
	uint16_t port;
	bool was_relayed; /* its host needed the relay before: direct attempts end sooner */
};

/* Relay service of the orchestrator, for unreachable peers. Neither function may block. */
struct net_relay {
	/* Requests a relay for connection `number`. The provider later stores in `ports` a local
	 * port that forwards one connection to the peer. `lost_mtu` is the packet size that the
	 * direct path drops, or 0. NULL if relaying is unavailable. */
	void (*ask)(void *arg, int peer, int number, unsigned lost_mtu);
	/* Reports to the peer, through its `reported` array, that this rank's direct attempts have
	 * failed. If NULL, only the higher rank of a pair dials. */
	void (*report)(void *arg, int peer);
	void *arg;
	_Atomic uint16_t *ports; /* [world * NET_STREAMS_MAX]; 0: none yet */
	_Atomic bool *reported;	 /* [world] */
};

/* Called on the progress thread; must not block, post requests and wait for them, or keep
 * `bytes`. */
typedef void net_handler(void *arg, int peer, uint64_t tag, const void *bytes, size_t length);

/* All pointers are borrowed until net_close. */
struct net_env {
	int rank, world;
	uint64_t job;  /* run id: connections of another run are refused */
	uint32_t view; /* membership number; messages of other views are dropped */
	unsigned char key[NET_KEY_BYTES]; /* the run's random key; erased once the net is open,
					     except for the transport's copy */
	int listener; /* listening socket from transport->listen; -1: none; owned by net */
	const struct net_peer *peers; /* [world] */
	void *hub;		      /* hub of the ranks of one process (inproc); NULL elsewhere */
	const struct net_relay
		*relay_service; /* may be NULL; an unreachable peer is then an error */
	double timeout_s; /* timeout of every wait and of connecting; INFINITY if the caller detects
			     hangs */
	/* Silence after which a peer's host counts as lost. Broken connections to other hosts are
	 * resumed within half this time. 0: use the kernel default, and never resume. */
	double silence_s;
	_Atomic bool *sent; /* set whenever the rank sends a payload; may be NULL */
};

/* Ownership of a send buffer after its last byte is written. The first transition wins. */
enum net_loan {
	NET_OWNED,
	NET_LENT,    /* the transport uses them until the owner waits */
	NET_AWAITED, /* the owner waits */
};

/* A posted send or receive. The caller owns it and the buffer, and must not touch either until
 * net_wait returned. All fields belong to the transport. */
struct net_request {
	struct net_request *next;
	void *bytes;   /* borrowed; never written by a send */
	size_t length; /* length of the received message, once complete */
	uint64_t tag;
	double arrival; /* see net_arrival */
	int peer;
	bool receive;
	bool up_to;    /* a receive that accepts shorter messages */
	bool detached; /* a send without net_wait: heap memory, freed by the transport */
	bool done;
	const char *problem; /* NULL, or the error text, which is valid as long as the net */
	_Atomic enum net_loan loan;
	struct stripes *stripes; /* the parts of a striped message, or NULL */
};

/* Memory shared by the ranks of one host, NET_REGION_BYTES for each of them. Zeroed initially,
 * mapped at a different address by each rank; untouched pages use no memory. */
struct net_shared {
	unsigned char *bytes; /* [count * NET_REGION_BYTES], aligned to pages */
	int count;
	const int *places; /* [world]: index of each rank on this host, or -1 */
};

#define NET_REGION_BYTES ((size_t)4 << 20)

/* Bytes sent so far, excluding message contents. */
struct net_overhead {
	uint64_t header;  /* frames of messages, and overhead of encryption */
	uint64_t control; /* connecting, authentication, set-up of shared memory */
};

/* A transport. Any thread may call an operation unless noted otherwise. On failure a call fills
 * `err` with a message for the user that names the peer's rank and host. */
struct transport {
	struct entry entry;
	size_t state_size; /* the framework allocates it zeroed, and frees it after close */
	bool nccl;	   /* NCCL sums GPU gradients between hosts, bypassing this transport */
	bool threads;	   /* ranks are threads of one process, and share a hub */

	/* Optional: opens the listening socket of a rank before its peers are known. `address` is
	 * numeric; *port is 0 or the wanted port, and becomes the actual one. Does not block. */
	int (*listen)(const void *params, const char *address, uint16_t *port, int *listener,
		      struct error *err);
	/* Connects to all peers, authenticates; blocks up to env->timeout_s. */
	int (*open)(void *state, const void *params, const struct net_env *env,
		    net_handler *deliver, void *arg, struct error *err);
	/* Post a message; never block on the network. */
	void (*post_send)(void *state, struct net_request *request);
	void (*post_recv)(void *state, struct net_request *request);
	/* Returns at completion, the deadline (clock_now) or an abort. A failed request is no
	 * longer posted. */
	int (*wait)(void *state, struct net_request *request, double deadline, struct error *err);
	/* Every wait, now and later, fails with `why`. May be called during any other call. */
	void (*abort)(void *state, const char *why);
	/* Sends posted messages (until they stall for a second), ends threads, closes sockets. Also
	 * called after a failed open and after abort. */
	void (*close)(void *state);
	/* Optional. */
	struct net_overhead (*overhead)(void *state);
	/* Optional: number of connections to `peer`; constant from open to close. */
	int (*streams)(void *state, int peer);
	/* Optional: see net_stream_bytes. Constant from open to close. */
	size_t (*stream_bytes)(void *state);
	/* Optional: see net_limit_incoming. */
	void (*limit)(void *state, size_t bytes);
	/* Optional, both or neither. Memory shared with other ranks of this host, or NULL; constant
	 * from open to close. */
	const struct net_shared *(*shared)(void *state);
	/* -1 with the reason once `peer` is lost, and after abort. Cheap. */
	int (*check)(void *state, int peer, struct error *err);
};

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
