/*
 * Collectives in shared memory, without messages. Either all members of a group use them or none
 * does. They follow the contract in runtime/coll/coll.h, for groups of two or more members. A
 * failure leaves the channel's counters undefined, so the net must be aborted.
 */
#ifndef DSTRAIN_RUNTIME_COLL_COLL_SHARED_H
#define DSTRAIN_RUNTIME_COLL_COLL_SHARED_H

#include <stdbool.h>
#include <stddef.h>

struct error;
struct group;
struct net;

/* True if an allreduce of `count` elements publishes whole vectors. */
bool coll_shared_is_flat(size_t count);
/* `phases` is COLL_SCATTERS, COLL_GATHERS, or both for an allreduce. */
int coll_shared_phases(struct net *net, const struct group *group, int phases, float *x,
		       size_t count, struct error *err);
int coll_shared_broadcast(struct net *net, const struct group *group, int root_index, void *bytes,
			  size_t length, struct error *err);
int coll_shared_barrier(struct net *net, const struct group *group, struct error *err);

#endif
