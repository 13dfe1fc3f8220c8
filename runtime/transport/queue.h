/* FIFO queue of requests. Zeroed is valid and empty. */
#ifndef DSTRAIN_RUNTIME_QUEUE_H
#define DSTRAIN_RUNTIME_QUEUE_H

#include <stdbool.h>
#include <stdint.h>

#include "runtime/transport/transport_ops.h"

struct queue {
	struct net_request *first, *last; /* `last` is undefined while the queue is empty */
};

void queue_add(struct queue *queue, struct net_request *request);
struct net_request *queue_take(struct queue *queue); /* the first; the queue must not be empty */
struct net_request *queue_take_tag(struct queue *queue, uint64_t tag); /* or NULL */
bool queue_remove(struct queue *queue,
		  const struct net_request *request); /* false: it was not queued */
void queue_free(struct queue *queue);		      /* frees its requests, too */

/* Returns a detached request and a copy of the bytes, in one allocation. */
struct net_request *queue_detach(int peer, uint64_t tag, const void *bytes, size_t length);

#endif
