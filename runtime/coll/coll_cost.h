/* Applies the rules of lib/plan/coll_rules.h to a group, and sizes its pipelines. Pure. */
#ifndef DSTRAIN_RUNTIME_COLL_COLL_COST_H
#define DSTRAIN_RUNTIME_COLL_COLL_COST_H

#include <stdbool.h>
#include <stddef.h>

#include "lib/plan/coll_rules.h"
#include "runtime/coll/group.h"

const struct coll_cost *coll_cost_of(const struct group *group); /* the group's, or the default */
bool coll_is_far(const struct group *group);			 /* its slowest path is long */
/* True if a reduce-scatter or allgather of `bytes` in total uses direct sends instead of a ring. */
bool coll_goes_direct(const struct group *group, size_t bytes);

/* Sizes for pipelining, the same on all members. They never affect a result. */

/* Bytes that each of n - 1 senders may have in flight to one receiver, so that together they do not
 * overflow a shallow queue on a slow link with short latency. 0: no limit is needed. */
size_t coll_incast_limit(double alpha_s, double bytes_per_s, int n);
/* Returns the desired number of connections for sending `bytes` to each of `peers` peers. */
size_t coll_streams(const struct group *group, size_t bytes, int peers);
/* Returns the segment size in bytes for long transfers. */
size_t coll_segment(const struct group *group);
/* Number of transfers of `bytes` each to keep in flight, at most `all`. */
size_t coll_depth(const struct group *group, size_t bytes, size_t all);

#endif
