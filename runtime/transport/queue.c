/* FIFO queue of requests. */
#include "runtime/transport/queue.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"

/* Removes the request after `before` (NULL: the first). */
static struct net_request *take_behind(struct queue *queue, struct net_request *before)
{
	struct net_request **link = before ? &before->next : &queue->first;
	struct net_request *request = *link;

	*link = request->next;
	if (queue->last == request)
		queue->last = before;
	request->next = NULL;
	return request;
}

void queue_add(struct queue *queue, struct net_request *request)
{
	request->next = NULL;
	if (queue->first)
		queue->last->next = request;
	else
		queue->first = request;
	queue->last = request;
}

struct net_request *queue_take(struct queue *queue)
{
	return take_behind(queue, NULL);
}

struct net_request *queue_take_tag(struct queue *queue, uint64_t tag)
{
	struct net_request *before = NULL;

	for (struct net_request *r = queue->first; r; before = r, r = r->next)
		if (r->tag == tag)
			return take_behind(queue, before);
	return NULL;
}

bool queue_remove(struct queue *queue, const struct net_request *request)
{
	struct net_request *before = NULL;

	for (struct net_request *r = queue->first; r; before = r, r = r->next)
		if (r == request)
			return take_behind(queue, before);
	return false;
}

void queue_free(struct queue *queue)
{
	while (queue->first)
		free(queue_take(queue));
}

struct net_request *queue_detach(int peer, uint64_t tag, const void *bytes, size_t length)
{
	struct net_request *copy = xmalloc(sizeof(*copy) + length);

	*copy = (struct net_request){
		.bytes = copy + 1, .length = length, .tag = tag, .peer = peer, .detached = true
	};
	if (length)
		memcpy(copy->bytes, bytes, length);
	return copy;
}
