/*
 * Measures the queueing delay of messages from each peer, to identify slow links. A sender follows
 * some of its messages with a timestamp. The receiver subtracts the lowest one-way delay that it
 * has seen, which cancels the clock offset (as in LEDBAT, RFC 6817). Thread-safe.
 */
#ifndef DSTRAIN_RUNTIME_TRANSPORT_QUEUE_DELAY_H
#define DSTRAIN_RUNTIME_TRANSPORT_QUEUE_DELAY_H

#include <stdbool.h>

struct queue_delay;

struct queue_delay *queue_delay_new(int world);
void queue_delay_free(struct queue_delay *delay); /* may be NULL */
/* Counts a message to `peer`. Returns true if a timestamp should follow it. */
bool queue_delay_is_due(struct queue_delay *delay, int peer, double now);
/* Records a timestamp of the peer's clock, `sent`, that arrived at `now`. */
void queue_delay_add(struct queue_delay *delay, int peer, double sent, double now);
/* Returns the longest delay in seconds since the last call, and sets *peer to its sender. */
double queue_delay_take(struct queue_delay *delay, int *peer);

#endif
