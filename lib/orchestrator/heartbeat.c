/* Exchanges heartbeats with the workers and serves control clients, even while the main thread is
 * blocked on a disk or a host. */
#include "lib/orchestrator/heartbeat.h"

#include <pthread.h>
#include <stdbool.h>
#include <stdlib.h>

#include "lib/base/error.h"
#include "lib/base/memory.h"
#include "lib/orchestrator/channel.h"
#include "lib/rundir/control_server.h"
#include "lib/system/clock.h"
#include "lib/system/thread.h"

#define READ_S 0.05 /* interval of reading the workers' output */

struct heartbeat {
	struct channel *channels;
	const size_t *count;
	struct control_server *server;
	pthread_t thread;
	pthread_mutex_t lock; /* guards channels and all below; the owner has it unless away */
	pthread_cond_t over;
	double beat; /* due time of the last heartbeat */
	bool ending;
};

double heartbeat_beat(struct heartbeat *heartbeat)
{
	double now = clock_now();

	if (now < heartbeat->beat + CONTROL_BEAT_S)
		return heartbeat->beat + CONTROL_BEAT_S;
	heartbeat->beat = now;
	for (size_t i = 0; i < *heartbeat->count; i++)
		if (heartbeat->channels[i].out.length == 0 && !heartbeat->channels[i].ended)
			control_put(&heartbeat->channels[i].out, CONTROL_BEAT, 0, NULL, 0);
	return now + CONTROL_BEAT_S;
}

void heartbeat_serve(struct heartbeat *heartbeat)
{
	heartbeat_beat(heartbeat);
	for (size_t i = 0; i < *heartbeat->count; i++) {
		channel_push(&heartbeat->channels[i]);
		channel_read_ahead(&heartbeat->channels[i]);
	}
	control_server_poll(heartbeat->server);
}

/* Thread that takes over while the owner is away, as only then it gets the lock. */
static void *stand_in(void *arg)
{
	struct heartbeat *heartbeat = arg;

	pthread_mutex_lock(&heartbeat->lock);
	while (!heartbeat->ending) {
		heartbeat_serve(heartbeat);
		thread_wait(&heartbeat->over, &heartbeat->lock, clock_now() + READ_S);
	}
	pthread_mutex_unlock(&heartbeat->lock);
	return NULL;
}

struct heartbeat *heartbeat_new(struct channel *channels, const size_t *count,
				struct control_server *server, struct error *err)
{
	struct heartbeat *heartbeat = xcalloc(1, sizeof(*heartbeat));

	heartbeat->channels = channels;
	heartbeat->count = count;
	heartbeat->server = server;
	pthread_mutex_init(&heartbeat->lock, NULL);
	clock_cond_init(&heartbeat->over);
	pthread_mutex_lock(&heartbeat->lock);
	if (thread_start(&heartbeat->thread, stand_in, heartbeat, err) == 0)
		return heartbeat;
	pthread_mutex_unlock(&heartbeat->lock);
	free(heartbeat);
	return NULL;
}

void heartbeat_away(struct heartbeat *heartbeat)
{
	pthread_mutex_unlock(&heartbeat->lock);
}

void heartbeat_back(struct heartbeat *heartbeat)
{
	pthread_mutex_lock(&heartbeat->lock);
}

void heartbeat_free(struct heartbeat *heartbeat)
{
	if (!heartbeat)
		return;
	heartbeat->ending = true;
	pthread_cond_signal(&heartbeat->over);
	pthread_mutex_unlock(&heartbeat->lock);
	pthread_join(heartbeat->thread, NULL);
	pthread_cond_destroy(&heartbeat->over);
	pthread_mutex_destroy(&heartbeat->lock);
	free(heartbeat);
}
