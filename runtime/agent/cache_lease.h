/*
 * Marks the cache as in use, for hosts that share it. A process has one lease: a lock (lock.h) on
 * CACHE/leases/HOST-RUN-PID.lease, a file that lists the digests of the data files in use.
 * `dstrain clean` reads the leases, too.
 */
#ifndef DSTRAIN_RUNTIME_AGENT_CACHE_LEASE_H
#define DSTRAIN_RUNTIME_AGENT_CACHE_LEASE_H

#include <stdbool.h>

/* Takes the lease, or keeps it across exec(2). Does nothing if `run` is NULL or empty, as for local
 * workers, which do not run from the cache. A full or read-only cache gets no lease. */
void cache_lease_take(const char *run);
void cache_lease_add(const char *digest); /* declares a data file as in use */
/* Ends the lease just before the process exits; otherwise it expires. Safe in any thread. */
void cache_lease_end(void);

/* True if a process on any host has declared the data file as in use. */
bool cache_lease_covers(const char *cache, const char *digest);

#endif
