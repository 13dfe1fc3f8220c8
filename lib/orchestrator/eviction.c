/* Evicts workers from a host that its owner has reclaimed. */
#include "lib/orchestrator/eviction.h"

#include <stdbool.h>

#include "lib/orchestrator/channel.h"
#include "lib/system/clock.h"

#define LEAVE_S 5.0

void eviction_begin(struct channel *channels, size_t count, const struct host *host)
{
	for (size_t i = 0; i < count; i++)
		if (channels[i].host == host && channels[i].unwanted == 0)
			channels[i].unwanted = clock_now();
}

static bool is_late(const struct channel *channel)
{
	return channel->unwanted > 0 && clock_now() > channel->unwanted + LEAVE_S &&
	       !channel->left && !channel->ended && !channel->gone;
}

void eviction_insist(struct channel *channels, size_t count)
{
	bool others = false;

	for (size_t i = 0; i < count; i++)
		others |= channels[i].unwanted == 0 && !channels[i].ended;
	for (size_t i = 0; i < count && others; i++) {
		size_t there = 0; /* workers of this host, from this one on */

		if (!is_late(&channels[i]))
			continue;
		while (i + there < count && channels[i + there].host == channels[i].host)
			channels[i + there++].unwanted = clock_now();
		/* Over SSH, too: the end of its streams would make an orphan of a worker. */
		channels_kill(&channels[i], there);
	}
}
