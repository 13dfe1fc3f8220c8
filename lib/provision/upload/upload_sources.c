/* Tracks the hosts that have all of a run's files, from which a joining host can fetch them. */
#include "lib/provision/upload/upload_sources.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"
#include "lib/hosts/hosts.h"
#include "lib/system/clock.h"

static const double look_s = 0.05;
static const double first_s = 2; /* spares are set up just before the first view is */

struct upload_sources {
	pthread_mutex_t lock; /* of all members */
	struct host *hosts;
	size_t count, next;
	size_t begun, ended; /* uploads */
	bool is_deferred;
};

struct upload_sources *upload_sources_new(void)
{
	struct upload_sources *sources = xcalloc(1, sizeof(*sources));

	pthread_mutex_init(&sources->lock, NULL);
	return sources;
}

void upload_sources_free(struct upload_sources *sources)
{
	if (!sources)
		return;
	pthread_mutex_destroy(&sources->lock);
	free(sources->hosts);
	free(sources);
}

void upload_sources_defer(struct upload_sources *sources, bool is_deferred)
{
	pthread_mutex_lock(&sources->lock);
	sources->is_deferred = is_deferred;
	pthread_mutex_unlock(&sources->lock);
}

void upload_sources_begin(struct upload_sources *sources)
{
	pthread_mutex_lock(&sources->lock);
	sources->begun++;
	pthread_mutex_unlock(&sources->lock);
}

void upload_sources_end(struct upload_sources *sources)
{
	pthread_mutex_lock(&sources->lock);
	sources->ended++;
	pthread_mutex_unlock(&sources->lock);
}

static void remove_host(struct upload_sources *sources, const struct host *host)
{
	for (size_t i = sources->count; i-- > 0;)
		if (strcmp(sources->hosts[i].name, host->name) == 0)
			sources->hosts[i] = sources->hosts[--sources->count];
}

bool upload_sources_join(struct upload_sources *sources, const struct host *joiner,
			 struct host *source, const volatile int *stop)
{
	double first = clock_now() + first_s;
	bool found;

	pthread_mutex_lock(&sources->lock);
	remove_host(sources, joiner);
	while (!*stop && sources->count == 0 &&
	       (sources->begun > sources->ended || (sources->begun == 0 && clock_now() < first))) {
		pthread_mutex_unlock(&sources->lock);
		clock_sleep(look_s);
		pthread_mutex_lock(&sources->lock);
		if (sources->is_deferred)
			first = clock_now() + first_s;
	}
	found = sources->count > 0;
	if (found)
		*source = sources->hosts[sources->next++ % sources->count];
	sources->begun++;
	pthread_mutex_unlock(&sources->lock);
	return found;
}

void upload_sources_add(struct upload_sources *sources, const struct host *host)
{
	pthread_mutex_lock(&sources->lock);
	remove_host(sources, host);
	ARRAY_APPEND(sources->hosts, sources->count, *host);
	pthread_mutex_unlock(&sources->lock);
}

void upload_sources_remove(struct upload_sources *sources, const struct host *host)
{
	pthread_mutex_lock(&sources->lock);
	remove_host(sources, host);
	pthread_mutex_unlock(&sources->lock);
}

void upload_sources_retain(struct upload_sources *sources, const struct hosts *hosts)
{
	pthread_mutex_lock(&sources->lock);
	for (size_t i = sources->count; i-- > 0;) {
		bool stays = false;

		for (size_t k = 0; k < hosts->count; k++)
			stays |= strcmp(hosts->entries[k].name, sources->hosts[i].name) == 0;
		if (!stays)
			sources->hosts[i] = sources->hosts[--sources->count];
	}
	pthread_mutex_unlock(&sources->lock);
}
