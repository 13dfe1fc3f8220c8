/*
 * Striping: a long message travels in parts on all connections to its peer, because the send buffer
 * of one connection limits it to a few MiB per round trip. Order and matching stay those of a whole
 * message. Peers with one connection are not affected.
 */
#ifndef DSTRAIN_RUNTIME_STRIPE_H
#define DSTRAIN_RUNTIME_STRIPE_H

#include "runtime/transport/transport_ops.h"

struct striper;

/* Borrows the open transport's state. Must exist before a message can arrive. */
struct striper *striper_new(const struct transport *transport, void *state, int world,
			    net_handler *deliver, void *arg);
void striper_free(struct striper *striper);		  /* after the transport is closed */
size_t striper_part_bytes(const struct striper *striper); /* net_stream_bytes */

/* These wrap the operations of the transport. */
void striper_post_send(struct striper *striper, struct net_request *request);
void striper_post_recv(struct striper *striper, struct net_request *request);
int striper_wait(struct striper *striper, struct net_request *request, double deadline,
		 struct error *err);
net_handler striper_deliver; /* the transport's handler; `arg` is the striper */

#endif
