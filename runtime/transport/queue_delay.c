/* Measures the queueing delay of messages from each peer, to identify slow links. */
#include "runtime/transport/queue_delay.h"

#include <math.h>
#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>

#include "lib/base/memory.h"

static const double INTERVAL_S = 1;
static const double DRIFT = 2e-4; /* largest relative difference between the rates of two clocks */

struct queue_delay_peer {
	double interval_end;
	uint64_t messages;	  /* sent in this interval */
	double base_s, base_time; /* lowest delay plus clock offset, and the time of its update */
};

struct queue_delay {
	pthread_mutex_t lock; /* guards all members */
	struct queue_delay_peer *peers;
	double longest_s;
	int longest_peer;
};

struct queue_delay *queue_delay_new(int world)
{
	struct queue_delay *delay = xcalloc(1, sizeof(*delay));

	pthread_mutex_init(&delay->lock, NULL);
	delay->peers = xcalloc((size_t)world, sizeof(*delay->peers));
	for (int i = 0; i < world; i++)
		delay->peers[i].base_s = INFINITY;
	return delay;
}

void queue_delay_free(struct queue_delay *delay)
{
	if (!delay)
		return;
	pthread_mutex_destroy(&delay->lock);
	free(delay->peers);
	free(delay);
}

/* Selects the messages 1, 2, 4, 8, ... of each interval: few timestamps, of which one follows at
 * least half of any burst that fills the interval. */
bool queue_delay_is_due(struct queue_delay *delay, int peer, double now)
{
	struct queue_delay_peer *to = &delay->peers[peer];
	uint64_t number;

	pthread_mutex_lock(&delay->lock);
	if (now >= to->interval_end) {
		to->interval_end = now + INTERVAL_S;
		to->messages = 0;
	}
	number = ++to->messages;
	pthread_mutex_unlock(&delay->lock);
	return (number & (number - 1)) == 0;
}

void queue_delay_add(struct queue_delay *delay, int peer, double sent, double now)
{
	struct queue_delay_peer *from = &delay->peers[peer];

	pthread_mutex_lock(&delay->lock);
	from->base_s = fmin(now - sent, from->base_s + DRIFT * (now - from->base_time));
	from->base_time = now;
	if (now - sent - from->base_s > delay->longest_s) {
		delay->longest_s = now - sent - from->base_s;
		delay->longest_peer = peer;
	}
	pthread_mutex_unlock(&delay->lock);
}

double queue_delay_take(struct queue_delay *delay, int *peer)
{
	double longest_s;

	pthread_mutex_lock(&delay->lock);
	longest_s = delay->longest_s;
	*peer = delay->longest_peer;
	delay->longest_s = 0;
	pthread_mutex_unlock(&delay->lock);
	return longest_s;
}
