/* Evicts workers from a host that its owner has reclaimed. */
#ifndef DSTRAIN_LIB_ORCHESTRATOR_EVICTION_H
#define DSTRAIN_LIB_ORCHESTRATOR_EVICTION_H

#include <stddef.h>

struct channel;
struct host;

/* Starts the grace period of a few seconds in which the host's workers must leave. */
void eviction_begin(struct channel *channels, size_t count, const struct host *host);
/* Kills workers whose grace period has expired, because a step at idle priority may never finish.
 * Spares them if no worker on another host holds the state of the run. */
void eviction_insist(struct channel *channels, size_t count);

#endif
