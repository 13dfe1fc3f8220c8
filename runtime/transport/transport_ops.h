/* The interface that a transport implements, and the tags and requests that it shares with `net`
 * (transport.h). */
#ifndef DSTRAIN_RUNTIME_TRANSPORT_TRANSPORT_OPS_H
#define DSTRAIN_RUNTIME_TRANSPORT_TRANSPORT_OPS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "lib/config/registry.h"

struct error;
struct stripes;

#define NET_TAG_UNSOLICITED (UINT64_C(1) << 63)
/* Marks the tags of a script's process group, which no other user of the net may set. */
#define NET_TAG_SCRIPT (UINT64_C(1) << 54)
/* A script's last report; no collective has this kind. It is awaited throughout the run, by a
 * thread that must leave the I/O to others, or it would read all their messages and wake them for
 * each. */
#define NET_TAG_FINISH (NET_TAG_SCRIPT | 255)

/*
 * A transport may have several connections to a peer, because some networks limit the rate per
 * connection. NET_TAG_STREAM selects a connection, modulo net_streams; other tags use connection 0.
 * The connection index is part of the tag, so sender and receiver must agree on it. Long messages
 * are striped over all connections regardless of their tag. Tag bits 60 to 62 are reserved, and
 * so are bits 49 to 53 without NET_TAG_SCRIPT.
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
	uint16_t port, public_port; /* at `address`, and at `public_address` */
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
	int listener;			  /* listening socket; -1: none; owned by net */
	const struct net_peer *peers;	  /* [world] */
	void *hub; /* hub of the ranks of one process (inproc); NULL elsewhere */
	const struct net_relay
		*relay_service; /* may be NULL; an unreachable peer is then an error */
	double timeout_s; /* timeout of every wait and of connecting; INFINITY if the caller detects
			     hangs */
	/* Silence after which a peer's host counts as lost. Broken connections to other hosts are
	 * resumed within half this time. 0: use the kernel default, and never resume. */
	double silence_s;
	_Atomic uint64_t *sent; /* counts messages, plus their bytes as they leave; may be NULL */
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
	bool threads;	   /* ranks are threads of one process, with a hub and no listeners */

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
	/* Optional, both or neither: see net_revoke, net_renew and net_drop. */
	void (*revoke)(void *state, bool revoked);
	void (*drop)(void *state, int peer);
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

#endif
